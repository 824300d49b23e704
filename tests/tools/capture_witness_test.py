"""Tests that `stepcast capture` compares its plan, batch and weights with other evidence, and reports disagreement."""
from captures import Capture, InAFolder, main


class Witnesses(InAFolder):
    def line_of(self, script: str, comment: str) -> str:
        lines = (self.folder / script).read_text().splitlines()
        return f"{script}:{next(n for n, line in enumerate(lines, 1) if line.endswith('# ' + comment))}"

    def codes(self, capture: Capture) -> list[str]:
        return [note["code"] for note in capture.report["coded_notes"] if note["text"] in capture.warnings]


class Compilation(Witnesses):
    def test_fsdp1_compiles_and_each_call_that_compiles_nothing_is_named_with_its_cause(self) -> None:
        capture = self.capture("compiling.py", 4)
        self.assertIn("inductor.triton_poi_fused_mul_tanh", dict(capture.operators()))
        self.assertEqual(self.codes(capture), ["compiled_nothing"] * 2)
        self.assertRegex(capture.warnings[0], self.line_of("compiling.py", "flat") + ": .*use_orig_params=True")
        self.assertRegex(capture.warnings[1], self.line_of("compiling.py", "bypassed") + ": .*never calls the compiled")


if __name__ == "__main__":
    main()
