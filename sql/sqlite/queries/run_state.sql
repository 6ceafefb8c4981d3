SELECT state, flow FROM runs WHERE id = ?1;
