"""What a rebuild knows about the lost masters and the new machines."""
