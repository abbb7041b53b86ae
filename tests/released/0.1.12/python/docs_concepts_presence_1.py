import asyncio
import dtt

async def main():
    ticket = dtt.Ticket.create()
    async with dtt.Node() as ada, dtt.Node() as bob:
        async with ada.join(ticket, nick="Ada", status=b"idle"), bob.join(ticket) as his:
            async for change in his.member_changes():
                if isinstance(change, dtt.MemberJoined | dtt.MemberChanged) and change.member.nick:
                    print(change.member.nick, change.member.status.decode())    # prints: Ada idle
                    break

asyncio.run(main())
