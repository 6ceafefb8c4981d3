DELETE FROM restored;
