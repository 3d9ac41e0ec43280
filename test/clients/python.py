"""python.py CLIENT URI TABLE: the Python equivalent of node.mjs."""

import asyncio
import json
import sys
import threading
import time

client, uri, table = sys.argv[1:4]


def text(number):
    return f"insert into {table} (client, id) values ('{client}', {number})"


def driver(module):
    """Uses a dedicated connection and reconnects if it is lost."""
    connection = None

    def write(number):
        nonlocal connection
        if connection is None or connection.closed:
            connection = module.connect(uri)
            connection.autocommit = True
        connection.cursor().execute(text(number))

    return write


def sqlalchemy():
    import sqlalchemy

    engine = sqlalchemy.create_engine(uri)

    def write(number):
        with engine.begin() as connection:
            connection.execute(sqlalchemy.text(text(number)))

    return write


def asyncpg():
    import asyncpg

    loop = asyncio.new_event_loop()

    async def connect():
        return await asyncpg.create_pool(uri, min_size=1, max_size=2)

    pool = loop.run_until_complete(connect())
    return lambda number: loop.run_until_complete(pool.execute(text(number)))


def psycopg():
    import psycopg

    return driver(psycopg)


def psycopg2():
    import psycopg2

    return driver(psycopg2)


write = {"psycopg": psycopg, "psycopg2": psycopg2, "SQLAlchemy": sqlalchemy, "asyncpg": asyncpg}[client]()
ending = threading.Event()
threading.Thread(target=lambda: (sys.stdin.read(), ending.set()), daemon=True).start()
acknowledged, errors, longest, answered_at, number = [], [], 0.0, None, 0
while not ending.wait(0.01):
    number += 1
    try:
        write(number)
        now = time.monotonic()
        longest = max(longest, now - (answered_at or now))
        answered_at = now
        acknowledged.append(number)
    except Exception as error:
        errors.append(str(error))
print(json.dumps({"acknowledged": acknowledged, "longestMs": longest * 1000, "errors": errors}))
