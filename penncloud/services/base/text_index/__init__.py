"""The full-text index, which any feature can keep in a row of its own.

`words` divides texts, `segments` stores terms with their documents, `grams` finds parts of words, and
`merging` keeps the segments few. `index` puts them together: start there. `query` parses what users enter,
with `dates` for its days, and finds it in a text.

Mail has more conditions than words, so it builds its own index from the same parts.
"""
