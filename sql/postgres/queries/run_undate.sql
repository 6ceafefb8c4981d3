-- Moves the runs $1 out of the day $2, so that it can be dropped.
UPDATE runs SET day = -2147483648, output_day = -2147483648 WHERE day = $2 AND id = ANY ($1)
