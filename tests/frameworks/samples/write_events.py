"""Writes the event files of any_log_test.cpp into the current folder. Needs the tensorboard package."""
from tensorboard.compat.proto.event_pb2 import Event  # type: ignore
from tensorboard.summary.writer.record_writer import RecordWriter  # type: ignore
from tensorboard.util.tensor_util import make_tensor_proto  # type: ignore


def write(name: str, start: float, first_step: int, as_tensors: bool,
          loss: tuple[str, float] = ("train/loss", 3.5)) -> None:
    with open(name, "wb") as file:
        writer = RecordWriter(file)
        writer.write(Event(wall_time=start, file_version="brain.Event:2").SerializeToString())
        for step in range(10, 90, 10):
            for tag, number in (loss, ("perf/step_time", 2000.0)):
                event = Event(wall_time=start + 2.01 * step, step=first_step + step)
                if as_tensors:
                    event.summary.value.add(tag=tag, tensor=make_tensor_proto(number))
                else:
                    event.summary.value.add(tag=tag, simple_value=number)
                writer.write(event.SerializeToString())


write("started.tfevents", 1772323200.0, 0, as_tensors=False)
write("resumed.tfevents", 1772324200.0, 50, as_tensors=True)
write("diverged.tfevents", 1772323200.0, 0, as_tensors=False, loss=("损失", float("nan")))
