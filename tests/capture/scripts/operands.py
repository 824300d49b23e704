"""Checks the values that a replay gives to operands, on CPU tensors. It needs the recorder's package on PYTHONPATH."""
import tempfile
import unittest
from typing import Any

import torch
from stepcast_capture.calls import described
from stepcast_capture.timing.operands import make_valid
from stepcast_capture.timing.replay import Replay
from stepcast_capture.timing.request import Request
from stepcast_capture.timing.step import Entry, Step
from torch.nn.attention.flex_attention import create_block_mask
from torch.utils._python_dispatch import TorchDispatchMode

MATRIX = described(torch.empty(32, 32, dtype=torch.float16), [])


class LastFactor(TorchDispatchMode):
    def __torch_dispatch__(self, func: Any, types: Any, args: Any = (), kwargs: Any = None) -> Any:
        if func is torch.ops.aten.mm.default:
            self.factor = args[0].clone()
        return func(*args, **kwargs or {})


def operator(name: str, args: list[Any], places: list[int], output: int) -> Entry:
    return Entry(name, name.rpartition(".")[0], "forward", {"op": name, "args": args, "kwargs": {}}, places, [output])


class Operands(unittest.TestCase):
    def spread_of_factor(self, scale: float, *between: Entry) -> float:
        """Scales random values, whose standard deviation is 0.02, and returns that of what a GEMM then reads."""
        entries = [operator("aten.mul.Scalar", [MATRIX, scale], [1, 0], 2), *between,
                   operator("aten.mm.default", [MATRIX, MATRIX], [2, 0, 1, 0], 3)]
        step = Step({"tf32_matmul": False, "tf32_convolution": False}, entries,
                    dict.fromkeys((1, 2, 3), (2048, "activations")), {2, 3})
        torch.manual_seed(0)
        with tempfile.TemporaryDirectory() as folder, LastFactor() as seen:
            replay = Replay([step], Request("", f"{folder}/result", "CPU-core", 1, 1, 1, -1, 1, 1, 0, False))
            for warms_up in True, False:
                replay.run_step(warms_up)
        self.assertEqual(replay.left_out, {})
        return float(seen.factor.float().std())

    def test_only_factors_that_underflow_or_overflow_get_new_values(self) -> None:
        for scale, spread in (1e-12, 0.02), (1e12, 0.02), (100, 2):
            self.assertAlmostEqual(self.spread_of_factor(scale) / spread, 1, delta=0.1)

    def test_gathered_weights_get_values(self) -> None:
        gather = Entry("all_gather:2048:8", "all_gather", "", {"ranks": 8, "dtype": "float16"}, outputs=[2])
        self.assertAlmostEqual(self.spread_of_factor(100, gather), 0.02, delta=0.002)

    def test_flex_attention_gets_the_blocks_of_pytorchs_causal_mask(self) -> None:
        mask = create_block_mask(lambda batch, head, query, key: query >= key, None, None, 640, 640, "cpu")
        lists = {name: (getattr(mask, f"{name.lower()}_num_blocks"), getattr(mask, f"{name.lower()}_indices"))
                 for name in ("KV", "FULL_KV", "Q", "FULL_Q")}
        named = {f"arg_{name}_{part}": torch.empty_like(tensor) for name, pair in lists.items()
                 for part, tensor in zip(("NUM_BLKS", "IDX"), pair)}
        make_valid("", named, 0)
        for name, (counts, indices) in lists.items():
            used = torch.arange(5) < counts[..., None]
            self.assertEqual(named[f"arg_{name}_NUM_BLKS"].tolist(), counts.tolist())
            self.assertEqual(named[f"arg_{name}_IDX"][used].tolist(), indices[used].tolist())

    def test_a_mask_selects_as_many_elements_as_were_recorded(self) -> None:
        logits, mask, rows = torch.zeros(2, 4, 5), torch.zeros(2, 4, dtype=torch.bool), torch.zeros(3, 5)
        for name, named, result_size in (
                ("index", {"self": logits, "indices": [mask]}, 15),
                ("index", {"self": logits.permute(2, 0, 1), "indices": [None, mask]}, 15),
                ("index_put_", {"self": logits, "indices": [mask], "values": rows}, 40),
                ("index_put_", {"self": logits, "indices": [mask], "values": rows[:, :1]}, 40),
                ("index_put", {"self": logits.permute(2, 0, 1), "indices": [None, mask], "values": rows.T}, 40),
                ("masked_select", {"self": logits, "mask": mask[..., None]}, 15),
                ("masked_scatter", {"self": logits, "mask": mask[..., None], "source": rows}, 40),
                ("nonzero", {"self": mask}, 6)):
            mask.zero_()
            make_valid(name, named, result_size)
            self.assertEqual(mask.sum(), 3, name)
        make_valid("index_put_", {"self": logits, "indices": [mask], "values": rows[:1]}, 40)
        self.assertEqual(mask.sum(), 3)

    def test_bags_are_equally_large_and_updates_are_not_skipped(self) -> None:
        bags = {"weight": torch.empty(99, 2), "indices": torch.zeros(12).long(), "offsets": torch.zeros(3).long()}
        make_valid("_embedding_bag", bags, 6)
        self.assertEqual(bags["offsets"].tolist(), [0, 4, 8])
        make_valid("_fused_adam_", update := {"found_inf": torch.ones(1)}, 1)
        self.assertEqual(update["found_inf"].item(), 0)


if __name__ == "__main__":
    unittest.main()
