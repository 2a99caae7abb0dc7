# No value is set.
{}
