"""Lets another save arrive after a request has merged its edit, and before it writes."""


def before_next_call(case, owner, name, other_save):
    original = getattr(owner, name)

    async def delayed(*arguments, **options):
        patch.restore()
        await other_save()
        return await original(*arguments, **options)

    patch = case.patch(owner, name, delayed)
