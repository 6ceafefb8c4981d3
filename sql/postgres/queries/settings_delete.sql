DELETE FROM settings WHERE id = ANY($1)
