import asyncio
import dtt

def worker(slots):
    free = asyncio.Semaphore(slots)

    async def work(request):
        if free.locked():
            raise dtt.HandlerBusyError              # another worker gets the job
        async with free:
            await asyncio.sleep(0.1)
            return request.content.upper()
    return work

async def main():
    ticket = dtt.Ticket.create("Work")
    async with dtt.Node() as submitter, dtt.Node() as first, dtt.Node() as second:
        async with first.join(ticket, on_request=worker(1)), second.join(ticket, on_request=worker(1)), submitter.join(ticket) as topic:
            done = await asyncio.gather(*(topic.request_any(job, timeout=600) for job in (b"one", b"two", b"three")))
            print(*(response.content.decode() for response in done))    # prints: ONE TWO THREE

asyncio.run(main())
