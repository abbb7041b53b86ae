"""The control socket, through which later commands use the key or the log of a command that is running.

The running command is the **holder**. It leaves a locked file for its key and for its log (``record``), and answers
calls on its topics (``server``). A later command makes the calls that it would make on a topic of its own (``client``),
so its results and exit codes are the same. ``wire`` has the messages.
"""
