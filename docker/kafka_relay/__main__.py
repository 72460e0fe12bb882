import gc
import sys

from .commands import main

# Most objects come from imports and live until the exit. The search for cycles would take a fifth of a short command.
gc.set_threshold(100_000)
status = main()
gc.freeze()
sys.exit(status)
