import asyncio
import dtt

async def program(config, name):
    async with dtt.Node(config) as node, node.join(name, secret=b"s") as topic:
        await topic.joined()
        await topic.broadcast(name.encode())
        return len(topic.neighbors)

async def two_of_them():
    async with dtt.Testnet() as testnet:
        async with dtt.Node(testnet.node_config()) as other, other.join("program", secret=b"s") as topic:
            with topic.events():    # Upgrade step: "subscribe there before"
                assert await program(testnet.node_config(), "program") == 1

def test_two_of_them_meet():
    asyncio.run(two_of_them())
