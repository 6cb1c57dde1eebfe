"""`make real-soak`: does `check` name a generated fault in a file or flag of the control plane?"""
