from penncloud.cli._main import parser

# This imports all commands. One that was imported during a test would keep the functions that it has patched.
parser()
