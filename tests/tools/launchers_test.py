"""Tests what imports make of a script's launcher, and of the files that the script names.

tests/oracles/launcher_parsers.py records the answers of the real launchers.
"""
import collections
import json
import os
import pathlib
import re
import subprocess
import tempfile
import unittest
from typing import Any

PROGRAM = os.environ["STEPCAST_BINARY"]
RECORD = pathlib.Path(__file__).resolve().parents[1] / "frameworks" / "launchers.json"
TRAINER = " sft.py --model_name_or_path Qwen/Qwen3-8B --bf16 --max_length 64 --per_device_train_batch_size 1"
MEGATRON = (" pretrain_gpt.py --num-layers 2 --hidden-size 256 --num-attention-heads 4 --seq-length 64 --bf16"
            " --vocab-size 1024 --micro-batch-size 1")
SWIFT = " swift sft --model Qwen/Qwen3-8B --max_length 64"
ZERO = "\ntorchrun --nproc_per_node 8" + TRAINER + " --deepspeed "
STAGE_3 = """echo '{"zero_optimization": {"stage": 3}}'"""
FILES = {"ds.json": '{"zero_optimization": {"stage": 1}}', "sub/ds.json": '{"zero_optimization": {"stage": 2}}',
         "factory.yaml": "model_name_or_path: Qwen/Qwen3-8B\nfinetuning_type: lora\ndeepspeed: ds.json\n",
         "axolotl.yml": "base_model: Qwen/Qwen3-8B\nsequence_len: 64\nmicro_batch_size: 1\n",
         "swift.yaml": "model: Qwen/Qwen3-8B\ntuner_type: lora\nENV: {NPROC_PER_NODE: 8}\n",
         "trl.yaml": "model_name_or_path: Qwen/Qwen3-8B\nper_device_train_batch_size: 1\nnum_processes: 4\n"
                     "accelerate_config: zero2\n",
         "nemo.yaml": "trainer: {devices: [3], num_nodes: 1}\nmodel: {num_layers: 2, hidden_size: 256, "
                      "num_attention_heads: 4, encoder_seq_length: 64, micro_batch_size: 1, global_batch_size: 3, "
                      "override_vocab_size: 1024}\n"}


class Launchers(unittest.TestCase):
    def setUp(self) -> None:
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = pathlib.Path(folder.name)
        (self.folder / "sub").mkdir()
        self.record = json.loads(RECORD.read_text())
        for name, text in {**FILES, **self.record["files"]}.items():
            (self.folder / name).write_text(text)

    def run_import(self, script: str, options: str = "") -> "subprocess.CompletedProcess[str]":
        """Imports a script's text, or one of FILES."""
        (self.folder / "run.sh").write_text(script + "\n")
        line = f"import auto {script if script in FILES else 'run.sh'} --topology dgx-h100 -o - {options}"
        return subprocess.run([PROGRAM, *line.split()], cwd=self.folder, capture_output=True, text=True)

    def scenario(self, script: str, options: str = "") -> Any:
        run = self.run_import(script, options)
        self.assertEqual(run.returncode, 0, script + "\n" + run.stderr)
        return json.loads(run.stdout)

    def assert_says(self, script: str, code: int, words: str) -> None:
        run = self.run_import(script)
        self.assertEqual((run.returncode, words in run.stderr), (code, True), script + "\n" + run.stderr)

    def test_command_lines_have_the_size_that_the_real_launcher_starts(self) -> None:
        for program, stride, most_refused in ((TRAINER, 1, 24), (MEGATRON, 5, 26)):
            verdicts = collections.defaultdict(list)
            for command, gpus, nodes in self.record["cases"][::stride]:
                run = self.run_import(command + program)
                if run.returncode != 0:
                    self.assertIn(run.returncode, (2, 3), run.stderr)
                    verdicts["refused" if gpus else "refused by both"].append(command)
                    continue
                scenario = json.loads(run.stdout)
                found, per_node = scenario["num_gpus"], scenario.get("placement", {}).get("gpus_per_node", 8)
                named = re.search(r"the launcher has (\d+) node", run.stderr)
                found_nodes = int(named[1]) if named else -(-found // per_node)
                verdict = "other GPUs" if found != gpus else "other nodes" if found_nodes != nodes else "same"
                verdicts[verdict].append(f"{command}: {found} on {found_nodes} for {gpus} on {nodes}")
            print(program.split()[0], {verdict: len(commands) for verdict, commands in verdicts.items()})
            with self.subTest(program.split()[0]):
                wrong = verdicts["other GPUs"] + verdicts["other nodes"]
                self.assertFalse(len(wrong), "\n".join(wrong))
                self.assertLessEqual(len(verdicts["refused"]), most_refused)

    def test_frameworks_start_their_own_launchers(self) -> None:
        for script, gpus in (("NNODES=4 CUDA_VISIBLE_DEVICES=0" + SWIFT, 4), ("nohup env NPROC_PER_NODE=2" + SWIFT, 2),
                             ("export NNODES=2; env -u NNODES" + SWIFT, 1), ("NNODES=2 swift sft swift.yaml", 16),
                             ("swift sft swift.yaml", 8), ("NNODES=2 llamafactory-cli train factory.yaml", 16),
                             ("axolotl train axolotl.yml --launcher torchrun -- --nnodes 2 --nproc_per_node 8", 16),
                             ("axolotl train axolotl.yml --launcher=python", 1), ("nemo.yaml", 1),
                             ("axolotl train axolotl.yml -- --config_file four.yaml", 4), ("trl.yaml", 4),
                             ("trl sft --config trl.yaml", 4), ("trl sft --config trl.yaml --num_processes 2", 2),
                             ("torchrun --nnode 2 --nproc-per 8 -m verl.trainer.fsdp_sft_trainer data.train_files=a "
                              "model.partial_pretrain=Qwen/Qwen3-8B data.micro_batch_size_per_gpu=1", 16)):
            with self.subTest(script):
                self.assertEqual(self.scenario(script)["num_gpus"], gpus)

    def test_sbatch_stops_reading_at_the_first_command(self) -> None:
        script = "#SBATCH -N 2\nset -e\n#SBATCH -N 9\nsrun torchrun --nnodes $SLURM_NNODES --nproc_per_node 8"
        self.assertEqual(self.scenario(script + MEGATRON)["num_gpus"], 16)

    def test_tasks_with_several_gpus_are_named(self) -> None:
        self.assert_says("#SBATCH -N 2 -n 4 --gpus-per-task=4\nsrun python" + TRAINER, 0, "allocates 16 GPUs")

    def test_an_unknown_count_is_named(self) -> None:
        for start in ("NNODES=$N", "export NNODES=2; source absent.sh;"):
            self.assert_says(start + " llamafactory-cli train factory.yaml", 0, "does not settle the number of GPUs")

    def test_an_unread_option_needs_the_number_of_gpus(self) -> None:
        for program in (TRAINER, MEGATRON):
            script = "torchrun --nodes 2 --nproc_per_node 8" + program
            self.assert_says(script, 2, '"--nodes" is not a known option of torchrun')
            self.assertEqual(self.scenario(script, "--gpus 16")["num_gpus"], 16)

    def test_a_file_has_the_text_that_the_command_sees(self) -> None:
        for script, stage in ((f"{STAGE_3} > ./ds.json{ZERO}ds.json", 3), (f"{ZERO}ds.json; {STAGE_3} > ds.json", 1),
                              (f"{STAGE_3} | tee $OUT/new.json{ZERO}$OUT/new.json", 3),
                              (f"{STAGE_3} > ds.json; llamafactory-cli train factory.yaml", 3),
                              (f"{STAGE_3} > ds.json; cd sub{ZERO}ds.json", 2), ("trl sft --config trl.yaml", 2),
                              (f"(cd sub; {STAGE_3} > ds.json){ZERO}sub/ds.json", 3),
                              (f"X=$(cd sub && pwd){ZERO}ds.json", 1),
                              (f"cat ds.json; cp ds.json $OUT/ds.json; sed s/1/3/ ds.json{ZERO}ds.json", 1)):
            with self.subTest(script):
                self.assertEqual(self.scenario(script)["plan"]["zero_stage"], stage)

    def test_a_file_that_may_have_changed_is_unknown(self) -> None:
        for edit in ("sed -i s/1/3/ ds.json", "sed -i s/1/3/ *.json", "perl -pi -e s/1/3/ $ROOT/ds.json",
                     "cp sub/*.json .", "cp -r sub/. .", "cp -t . sub/ds.json", "rsync -a sub/ .",
                     "cp -rt . sub/ds.json", "cp $X/*.json .", "aws s3 cp s3://a/ds.json .",
                     "python make.py --out ds.json --data s3://a",
                     "find . -name '*.json' -exec sed -i 1d {} +",
                     "cp sub/ds.json .", "mv new ds.json", "python make.py --out=ds.json", "echo x >> ds.json",
                     "python -c \"open('ds.json', 'w')\"", f"[ -f x ] && {STAGE_3} > ds.json", "make > $PWD/ds.json"):
            with self.subTest(edit):
                self.assert_says(edit + ZERO + "ds.json", 2, "the contents of ds.json are unknown")
                self.assert_says(f"{edit}\ntorchrun --nproc_per_node 8{MEGATRON} --deepspeed --deepspeed_config "
                                 "ds.json", 3, "the ZeRO stage is unknown")
        self.scenario("sed -i s/1/3/ ds.json" + ZERO + "ds.json", "--with sub/ds.json")
        self.assert_says("sed -i 1d hosts; deepspeed -H hosts" + TRAINER, 2, "sed in line 1 may change it")
        self.assert_says("sed -i 1d factory.yaml; lmf train factory.yaml", 2, "sed in line 1 may change it")

    def test_a_copied_folder_replaces_the_files_in_its_namesake(self) -> None:
        for folder in ("conf", "sub/conf"):
            (self.folder / folder).mkdir()
            (self.folder / folder / "ds.json").write_text((self.folder / "ds.json").read_text())
        for copy in ("cp -r sub/conf/ .", "cp -r sub/* .", "cp -r $X/conf .", "sudo cp sub/ds.json conf",
                     "aws s3 cp s3://a/ds.json conf/", "aws s3 sync s3://a/b conf", "wget -P conf https://a/ds.json",
                     "aws s3 cp s3://a/b.json conf/ds.json --region eu", "sed --in-place s/1/3/ conf/ds.json"):
            self.assert_says(copy + ZERO + "conf/ds.json", 2, f"{copy.split()[0]} in line 1 may change it")
        self.scenario("cp -r sub/ conf/" + ZERO + "conf/ds.json")

    def test_unpacking_and_checking_out_get_a_warning(self) -> None:
        for command in ("tar xf a.tar", "sudo tar -C sub -vzxf a.tgz", "unzip a.zip", "git -C . checkout v1"):
            for training in (ZERO + "ds.json", "\ntorchrun --nproc_per_node 8" + MEGATRON):
                self.assert_says(command + training, 0, "in line 1 may replace")
        harmless = "tar -cf x.tar --exclude a .; git status; sudo apt install unzip"
        self.assertNotIn("may replace", self.run_import(harmless + ZERO + "ds.json").stderr)

    def test_only_an_override_of_stepcast_replaces_fp16(self) -> None:
        (self.folder / "half.yaml").write_text(FILES["factory.yaml"] + "fp16: true\n")
        self.assert_says("lmf train half.yaml bf16=true", 3, "invalid together with bf16")
        scenario = self.scenario("lmf train factory.yaml fp16=true", "--set bf16=true")
        self.assertEqual(scenario["training"]["precision"], "bf16")

    def test_a_file_that_is_only_read_stays_known(self) -> None:
        self.scenario("python -m json.tool ds.json; git add ds.json; tar czf a.tgz ds.json; aws s3 cp ds.json s3://a\n"
                      "cp sub/*.py .; cp *.json sub; find . -name '*.txt' -exec sed -i 1d {} +" + ZERO + "ds.json")

    def test_models_and_data_sets_are_those_that_the_command_sees(self) -> None:
        for count, folder in enumerate((self.folder, self.folder / "sub"), 1):
            (folder / "m").mkdir()
            (folder / "m/config.json").write_text(json.dumps(
                {"model_type": "llama", "num_hidden_layers": count, "hidden_size": 256, "num_attention_heads": 4,
                 "intermediate_size": 512, "vocab_size": 1024}))
            (folder / "d.jsonl").write_text('{"text": "a b"}\n' * count)
            (folder / "a.yml").write_text("base_model: m\nsequence_len: 64\ndatasets:\n- path: d.jsonl\n")
        scenario = self.scenario("cd sub; axolotl train a.yml")
        self.assertEqual((scenario["model"]["num_layers"], scenario["run"]["samples"]), (2, 2))
        self.assert_says("cp sub/d.jsonl .; axolotl train a.yml", 0, "the script's changes to d.jsonl")
        for verl in ("torchrun --nproc_per_node 8 -m verl.trainer.fsdp_sft_trainer data.train_files=a "
                     "model.partial_pretrain=m data.micro_batch_size_per_gpu=1",
                     "python -m verl.trainer.main_ppo algorithm.adv_estimator=grpo actor_rollout_ref.model.path=m "
                     "data.train_files=a actor_rollout_ref.actor.use_dynamic_bsz=True"):
            self.assertIn("sub/m/config.json", json.dumps(self.scenario("cd sub; " + verl)))
            self.assert_says("sed -i 1d m/config.json; " + verl, 3, "the script may change m/config.json")

    def test_words_that_change_no_count_are_accepted(self) -> None:
        for start, gpus in (("conda run -n deepspeed --no-capture-output python", 1),
                            ("srun -N2 --ntasks-per-node 8 -J deepspeed --mpi=pmix python", 16),
                            ("torchrun --master_addr ${ADDRESS:-} --nproc_per_node 4", 4),
                            ("ft_launcher --ignore-missing-fault-tol-cfg --nproc_per_node 4", 4)):
            self.assertEqual(self.scenario(start + TRAINER)["num_gpus"], gpus, start)

    def test_only_torchrun_reads_its_variables(self) -> None:
        for start, gpus in (("deepspeed --num_nodes 1 --num_gpus 4", 4), ("mpirun -np 4 python", 4), ("", 16),
                            ("srun --mpi=pmix torchrun --nproc_per_node 4", 8), ("--nnodes 3", 24), ("-t 3", 16)):
            line = f"import megatron-lm --topology dgx-h100 -o - -- {start}{MEGATRON}"
            run = subprocess.run([PROGRAM, *line.split()], capture_output=True, text=True,
                                 env={**os.environ, "PET_NNODES": "2", "PET_NPROC_PER_NODE": "8"})
            self.assertIn(f'"num_gpus": {gpus},', run.stdout, start + run.stderr)

    def test_a_substitute_is_named(self) -> None:
        self.assert_says(ZERO + "/absent/ds.json", 0, "/absent/ds.json is the file ds.json")
        self.assert_says("accelerate launch --config_file $A/four.yaml" + TRAINER, 0, "is the file four.yaml")


if __name__ == "__main__":
    unittest.main()
