"""Executors for fleet tasks."""
