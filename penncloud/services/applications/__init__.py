"""The cloud as an OpenID provider: other programs let users log in with their accounts here.

`clients` has the applications, and `access` decides who may use one. `protocol` reads their requests.
`tokens` issues and checks codes and tokens, which `keys` signs. `logouts` tells applications of their end.
"""
