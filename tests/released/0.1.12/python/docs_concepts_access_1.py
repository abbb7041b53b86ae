import asyncio, datetime, tempfile
import dtt

async def main(folder):
    async with dtt.Node(dir=f"{folder}/owner") as node, dtt.Node(dir=f"{folder}/guest") as guest:
        topic = await node.create_topic(log="team.log")                 # later runs join by topic.ticket()
        invitation = await topic.invite(role="reader", expires=datetime.timedelta(days=2))
        joined = await guest.accept(str(invitation), log="team.log")
        print(joined.access().members[guest.id])                        # prints: reader
        await topic.remove(guest.id)    # the guest warns: this node was removed from the topic, which closes

with tempfile.TemporaryDirectory() as folder:
    asyncio.run(main(folder))
