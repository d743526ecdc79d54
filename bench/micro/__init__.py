"""Benchmark of a cloud under the limits of a t2.micro instance of Amazon EC2."""
