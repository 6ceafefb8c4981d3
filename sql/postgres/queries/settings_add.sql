INSERT INTO settings (id, kind, name, sealed) SELECT * FROM unnest($1, $2, $3, $4)
