# full.yaml includes each *.yaml in this directory. This file adds nothing; rota refuses an include from a missing directory.
