"""Implements `stepcast profile --for` for a capture: replays the recorded operators on a real device and times them."""
