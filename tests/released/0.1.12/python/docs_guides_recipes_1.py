import asyncio
import contextlib
from datetime import timedelta
import dtt
from pycrdt import Doc, Text

class SharedText:
    def __init__(self):
        self.doc = Doc()
        self.text = self.doc.get("text", type=Text)
        self.changes = asyncio.Queue()
        self.may_lack_edits = asyncio.Event()
        self.is_applying = False
        self.watch = self.doc.observe(self.changed)

    def changed(self, event):
        if not self.is_applying:                    # only its author publishes an edit
            self.changes.put_nowait(event.update)

    def apply(self, update):
        self.is_applying = True
        try:
            self.doc.apply_update(update)
        finally:
            self.is_applying = False

    async def answer(self, request):                # what the member that asks lacks
        return self.doc.get_update(request.content)

    async def ask(self, topic, member):
        with contextlib.suppress(dtt.DttError):     # it has left, or is a keeper without a handler
            self.apply(await topic.request(member, self.doc.get_state()))

    async def repair(self, topic):
        while True:
            members = await topic.members()
            await asyncio.gather(*(self.ask(topic, member) for member in members))
            await self.may_lack_edits.wait()
            self.may_lack_edits.clear()

    async def receive(self, events):
        async for event in events:
            match event:
                case dtt.Received(content):
                    self.apply(content)
                case dtt.MemberJoined() | dtt.Missed() | dtt.Lagged():
                    self.may_lack_edits.set()

    async def send(self, topic):
        while True:
            update = await self.changes.get()
            try:
                await topic.broadcast(update)
            except dtt.TimeoutError:                # the node is suspended, or its neighbors are slow
                self.changes.put_nowait(update)     # edits may arrive in any order

    async def share(self, node, ticket, log=None):
        history = None if log else timedelta(days=90)   # a log fetches earlier messages by itself
        options = "delivery.confirm_on_close=false"     # Upgrade step: "delivery.confirm_on_close=false"
        async with node.join(ticket, log=log, history=history, options=options, on_request=self.answer) as topic:
            events = topic.events(after=None) if log else topic.events()
            await asyncio.gather(self.receive(events), self.send(topic), self.repair(topic))

async def main():
    ticket = dtt.Ticket.create("Shopping list")
    hers, his = SharedText(), SharedText()
    hers.text += "milk, eggs"
    async with dtt.Node() as ada, dtt.Node() as bob:
        tasks = [asyncio.create_task(hers.share(ada, ticket)), asyncio.create_task(his.share(bob, ticket))]
        while str(his.text) != "milk, eggs":
            await asyncio.sleep(0.1)
        del his.text[0:6]
        hers.text += ", tea"
        while not str(hers.text) == str(his.text) == "eggs, tea":
            await asyncio.sleep(0.1)
        print(hers.text)                            # prints: eggs, tea
        for task in tasks:
            task.cancel()

asyncio.run(main())
