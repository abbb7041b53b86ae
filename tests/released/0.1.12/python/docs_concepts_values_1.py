import asyncio
import dtt

async def main():
    ticket = dtt.Ticket.create()
    async with dtt.Node() as sensor, sensor.join(ticket, log="sensor.log") as writing:
        await writing.set("kitchen/temp", b"21.5")          # with a log, this works while the node is alone
        async with dtt.Node() as display, display.join(ticket) as reading:
            async for value in reading.watch("kitchen/#"):  # the present values, then each change
                print(value.key, value.content.decode())    # prints: kitchen/temp 21.5
                break

asyncio.run(main())
