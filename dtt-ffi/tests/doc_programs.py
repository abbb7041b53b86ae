#!/usr/bin/env python3
"""Writes the complete programs of a page to a folder: doc1.c, doc2.c, doc3.cpp.

usage: doc_programs.py PAGE FOLDER LANGUAGE ...        (the languages of the programs that have to be there)
"""
import pathlib
import re
import sys

text = pathlib.Path(sys.argv[1]).read_text()
blocks = re.findall(r"^```(c|cpp)\n(.*?)^```$", text, flags=re.S | re.M)
programs = [(language, program) for language, program in blocks if "int main(" in program]
assert [language for language, _ in programs] == sys.argv[3:], programs
pathlib.Path(sys.argv[2]).mkdir(exist_ok=True)
for number, (language, program) in enumerate(programs, 1):
    pathlib.Path(sys.argv[2], f"doc{number}.{language}").write_text(program)
