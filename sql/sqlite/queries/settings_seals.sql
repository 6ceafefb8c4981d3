SELECT id FROM settings WHERE kind = 'seal';
