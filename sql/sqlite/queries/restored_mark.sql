SELECT backup_at, is_on_hold FROM restored ORDER BY backup_at LIMIT 1;
