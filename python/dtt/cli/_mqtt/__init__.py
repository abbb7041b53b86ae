"""``dtt mqtt``, which docs/reference/mqtt.md specifies.

``command`` runs a keeper and some threads: ``broker`` stays connected, ``outbound`` copies the broker's messages to the
topic, ``inbound`` copies the topic's to the broker, and ``retained`` repairs retained messages. Only ``connection`` uses paho.
"""
