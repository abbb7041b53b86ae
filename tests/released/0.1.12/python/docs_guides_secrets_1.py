import asyncio
import datetime
import os
import dtt

async def main():
    schedule = dtt.SecretSchedule()
    async with dtt.Node() as node, node.join("scheduled", secret=os.environ["SECRET"], rotation=schedule) as topic:
        tomorrow = datetime.datetime.now(datetime.timezone.utc) + datetime.timedelta(days=1)
        begins = schedule.change(tomorrow, os.environ["NEW_SECRET"])   # all members do this, an hour ahead or more
        print("the new secret counts from", begins)

asyncio.run(main())
