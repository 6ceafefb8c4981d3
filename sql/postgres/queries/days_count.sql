UPDATE run_days SET runs = counted.runs FROM (SELECT day, count(*) AS runs FROM runs GROUP BY day) AS counted WHERE counted.day = run_days.day
