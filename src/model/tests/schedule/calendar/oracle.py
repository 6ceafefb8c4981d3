"""Reads a case from each line, and prints the fate of each fire. numpy knows the working days, and zoneinfo the clocks."""

import json
import sys
from collections.abc import Iterator
from datetime import UTC, date, datetime, time, timedelta
from functools import cache
from itertools import product
from typing import Any, Literal
from zoneinfo import ZoneInfo

import numpy as np

DAY = timedelta(days=1)
WEEK = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"]


@cache
def instants(reading: datetime, zone: ZoneInfo) -> list[datetime]:
    both = {reading.replace(tzinfo=zone, fold=fold).astimezone(UTC) for fold in (0, 1)}
    return sorted(at for at in both if at.astimezone(zone).replace(tzinfo=None) == reading)


def first_instant(reading: datetime, zone: ZoneInfo) -> datetime:
    while not instants(reading, zone):
        reading += timedelta(minutes=1)
    return instants(reading, zone)[0]


class Case:
    def __init__(self, case: dict[str, Any]) -> None:
        self.case, self.zone, calendar = case, ZoneInfo(case["zone"]), case["calendar"]
        self.after, self.to = datetime.fromisoformat(case["after"]), datetime.fromisoformat(case["to"])
        self.starts = datetime.fromisoformat(case["starts_at"] or "1970-01-01T00:00Z")
        self.ends = datetime.fromisoformat(case["ends_at"] or "2100-01-01T00:00Z")
        last = date.fromisoformat(calendar["valid_until"] or "2100-01-01")
        expiry = first_instant(datetime.combine(last + DAY, time()), self.zone)
        self.windows = [(datetime.fromisoformat(w["from"]), min(datetime.fromisoformat(w["until"]), expiry)) for w in calendar["windows"]]
        closed, opened = (np.array([day for day in calendar[key] if day <= str(last)], "datetime64[D]") for key in ("closed", "open"))
        # numpy has no extra working days, so all closed days become holidays of a week without a weekend.
        days = np.datetime64(self.after.date()) + np.arange(-80, 200)
        usual = np.is_busday(days, weekmask=[day in calendar["weekdays"] for day in WEEK], holidays=closed)
        self.days = np.busdaycalendar(weekmask="1111111", holidays=days[~(usual | np.isin(days, opened))])
        self.working = set(days[np.is_busday(days, busdaycal=self.days)].tolist())
        self.listed: set[date] = set()
        months = np.unique(days.astype("datetime64[M]"))
        for number in case["business_days"]:
            start, offset = (months, number - 1) if number > 0 else (months + 1, number)
            found = np.busday_offset(start, offset, roll="forward", busdaycal=self.days)
            self.listed.update(found[found.astype("datetime64[M]") == months].tolist())

    def scheduled(self) -> Iterator[datetime]:
        days = [self.after.date() + number * DAY for number in range(-2, (self.to - self.after).days + 35)]
        for expression in self.case["schedule"].split(";"):
            minutes, hours, dates, _, weekdays = ([int(n) for n in field.split(",") if n != "*"] for field in expression.split())
            matching = (day for day in days if (not dates or day.day in dates) and (not weekdays or day.isoweekday() % 7 in weekdays))
            for day, hour, minute in product(matching, hours or range(24), minutes):
                reading = datetime.combine(day, time(hour, minute))
                yield from [first_instant(reading, self.zone)] if hours else instants(reading, self.zone)

    def target(self, fire: datetime) -> datetime | None:
        at, origin = fire, fire.astimezone(self.zone).date()
        roll: Literal["forward", "backward"] = "backward" if self.case["when_closed"] == "previous" else "forward"
        while abs((local := at.astimezone(self.zone)).date() - origin) <= 31 * DAY:
            if local.date() not in self.working:
                day = np.busday_offset(local.date(), 0, roll=roll, busdaycal=self.days)
                at = first_instant(datetime.combine(date.fromisoformat(str(day)), local.time()), self.zone)
            elif ends := [until for start, until in self.windows if start <= at < until]:
                at = ends[0]
            else:
                return at if self.is_alive(at) else None
            if self.case["when_closed"] == "skip":
                break
            roll = "forward"
        return None

    def is_alive(self, at: datetime) -> bool:
        return self.after < at and self.starts <= at < self.ends

    def fates(self) -> Iterator[tuple[datetime, dict[str, str]]]:
        rivals: dict[datetime, list[datetime]] = {}
        for fire in sorted(set(filter(self.is_alive, self.scheduled()))):
            if self.case["business_days"] and fire.astimezone(self.zone).date() not in self.listed:
                continue
            if target := self.target(fire):
                rivals.setdefault(target, []).append(fire)
            else:
                yield fire, {"Err": "calendar"}
        for target, fires in rivals.items():
            winner = target if target in fires else fires[0] if fires[0] < target else fires[-1]
            for fire in fires:
                yield fire, {"Ok": target.isoformat()} if fire == winner else {"Err": "superseded"}


for line in sys.stdin:
    case = Case(json.loads(line))
    print(json.dumps({fire.isoformat(): fate for fire, fate in case.fates() if fire <= case.to}))
