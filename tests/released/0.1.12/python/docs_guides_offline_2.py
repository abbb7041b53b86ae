import os
import dtt

config = dtt.Testnet.node_config_for(os.environ["DTT_BOOTSTRAP"], dir="sensor")     # for dtt.Node(config)
