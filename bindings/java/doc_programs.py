#!/usr/bin/env python3
"""Writes the Java code of a page to a folder: the program Hello.java, and everything else as methods of Parts.java.

usage: doc_programs.py docs/languages/java.md FOLDER
"""

import re
import sys
from pathlib import Path

page, folder = Path(sys.argv[1]), Path(sys.argv[2])
blocks = re.findall(r"^```java\n(.*?)^```$", page.read_text(), flags=re.DOTALL | re.MULTILINE)
(program,) = (block for block in blocks if "void main(" in block)
parts = [block for block in blocks if block != program]
assert parts, f"{page} has only its program"
folder.mkdir(parents=True, exist_ok=True)
(folder / "Hello.java").write_text(program)
methods = (f"    static void part{n}(Testnet testnet, Node node, Topic topic) throws Exception {{\n{part}    }}\n"
           for n, part in enumerate(parts))
(folder / "Parts.java").write_text(f"import dtt.*;\nimport java.time.Duration;\n\nclass Parts {{\n{''.join(methods)}}}\n")
