DELETE FROM restored
