UPDATE runs SET output_missing = ?2 WHERE id = ?1;
