"""What spreadsheets save for a formula that has failed. These words look like comments, so only known ones count."""

from __future__ import annotations

import re

_BY_LANGUAGE = {
    "English": "#N/A #REF! #NAME? #VALUE! #DIV/0! #NUM! #NULL! #SPILL! #CALC! #BUSY! #ERROR!",
    "Czech": "#NENÍ_K_DISPOZICI #ODKAZ! #NÁZEV? #HODNOTA! #DĚLENÍ_NULOU! #ČÍSLO!",
    "Danish": "#I/T #REFERENCE! #NAVN? #VÆRDI! #DIVISION/0! #NUL!",
    "Dutch": "#N/B #VERW! #NAAM? #WAARDE! #DEEL/0! #GETAL! #LEEG!",
    "Finnish": "#PUUTTUU! #VIITTAUS! #NIMI? #ARVO! #JAKO/0! #LUKU! #TYHJÄ!",
    "French": "#NOM? #VALEUR! #NOMBRE! #NUL!",
    "German": "#NV #BEZUG! #WERT! #ZAHL!",
    "Hungarian": "#HIÁNYZIK #HIV! #NÉV? #ÉRTÉK! #ZÉRÓOSZTÓ! #SZÁM! #NULLA!",
    "Italian": "#N/D #RIF! #NOME? #VALORE!",
    "Norwegian": "#NAVN? #VERDI!",
    "Polish": "#N/D! #ADR! #NAZWA? #ARG! #DZIEL/0! #LICZBA! #ZERO!",
    "Portuguese": "#N/D #NOME? #VALOR! #NÚM! #NULO!",
    "Russian": "#Н/Д #ССЫЛКА! #ИМЯ? #ЗНАЧ! #ДЕЛ/0! #ЧИСЛО! #ПУСТО!",  # noqa: RUF001
    "Spanish": "#¡REF! #¿NOMBRE? #¡VALOR! #¡DIV/0! #¡NUM! #¡NULO!",
    "Swedish": "#SAKNAS! #REFERENS! #NAMN? #VÄRDEFEL! #DIVISION/0! #OGILTIGT! #SKÄRNING!",
    "Turkish": "#YOK #BAŞV! #AD? #DEĞER! #SAYI/0! #SAYI! #BOŞ!",
}

_ERRORS = frozenset(" ".join(_BY_LANGUAGE.values()).split())


def begins(text: str) -> bool:
    """Whether such an error fills the text's first cell, unlike the first word of the comment "#NV site"."""
    first_cell = re.split(r'[\t,;"]', text, maxsplit=1)[0]
    # A failed lookup is so common that it also counts in a list with spaces between its fields.
    return first_cell in _ERRORS or first_cell.startswith(("#N/A ", "#REF! "))
