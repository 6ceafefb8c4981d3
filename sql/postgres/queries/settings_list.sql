SELECT id, kind, name, sealed FROM settings
