import dtt
from dtt import blocking

ticket = dtt.Ticket.create()
with blocking.Node() as ada, blocking.Node() as bob:
    options = f"delivery.keepers={bob.id}"                  # only Bob's log counts
    with ada.join(ticket, options=options, log="outbox.log") as hers, bob.join(ticket, log="keeper.log"):
        hers.broadcast(b"door open")
        report = ada.sync_report(30)
        while report.outcome in ("timed_out", "interrupted", "keeper_lost"):
            report = ada.sync_report(30)
        print(report.outcome)                               # prints: complete
