INSERT INTO settings (id, kind, name, sealed) VALUES (?1, ?2, ?3, ?4);
