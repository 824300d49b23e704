"""Builds the real Trainer or SFTTrainer for a vision-language model, with its real processor and blank images."""
import datasets
import peft
import PIL.Image
import tokenizers
import transformers
import trl
from trl.trainer.sft_trainer import DataCollatorForVisionLanguageModeling

from pytorch.pytorch_scenario import Json

MAX_PIXELS = 2**24  # The processors must not shrink an image.


def make_tokenizer(special: dict[str, tuple[str, int]]) -> transformers.PreTrainedTokenizerFast:
    """Returns a tokenizer with one word. `special` gives the text and the ID of each attribute, such as image_token."""
    vocabulary = {"<pad>": 0, "<eos>": 1, "a": 2, **dict(special.values())}
    words = tokenizers.Tokenizer(tokenizers.models.WordLevel(vocabulary, unk_token="a"))
    words.pre_tokenizer = tokenizers.pre_tokenizers.WhitespaceSplit()
    return transformers.PreTrainedTokenizerFast(tokenizer_object=words, pad_token="<pad>", eos_token="<eos>",
                                                extra_special_tokens={key: text for key, (text, _) in special.items()})


def make_processor(config: transformers.PreTrainedConfig) -> tuple[transformers.ProcessorMixin, str]:
    """Returns the processor of the model's family, and the text that stands for an image."""
    image = ("<image>", config.image_token_id)
    if config.model_type == "gemma3":
        tokenizer = make_tokenizer({"image_token": image, "boi_token": ("<begin>", config.boi_token_index),
                                    "eoi_token": ("<end>", config.eoi_token_index)})
        side = config.vision_config.image_size
        images = transformers.Gemma3ImageProcessor(size={"height": side, "width": side})
        return transformers.Gemma3Processor(images, tokenizer), "<begin>"
    tokenizer = make_tokenizer({"image_token": image, "video_token": ("<video>", config.video_token_id),
                                "vision_start_token": ("<begin>", config.vision_start_token_id),
                                "vision_end_token": ("<end>", config.vision_end_token_id)})
    images = transformers.Qwen2VLImageProcessor(patch_size=config.vision_config.patch_size, max_pixels=MAX_PIXELS)
    family = transformers.Qwen2_5_VLProcessor if config.model_type == "qwen2_5_vl" else transformers.Qwen3VLProcessor
    return family(images, tokenizer, transformers.Qwen2VLVideoProcessor()), "<begin><image><end>"


def make_samples(images: Json, placeholder: str, length: int, count: int) -> datasets.Dataset:
    """Returns samples that all reach the limit of `length` tokens."""
    sample = {"images": [PIL.Image.new("RGB", tuple(images["size"]))] * images["count"],
              "text": placeholder * images["count"] + " a" * length}
    return datasets.Dataset.from_list([sample] * count)


def make_trainer(case: Json, folder: str, model: trl.ModelConfig, settings: Json) -> transformers.Trainer:
    """Returns the trainer of a case. The submodules that its list "frozen" names are not trained."""
    is_sft, length = case["trainer"] == "sft", settings.pop("max_length")
    loaded = transformers.AutoModelForImageTextToText.from_pretrained(folder, dtype=model.dtype if is_sft else "auto")
    for name in case.get("frozen", ()):
        loaded.get_submodule(name).requires_grad_(False)
    adapters = trl.get_peft_config(model)
    processor, placeholder = make_processor(loaded.config)
    settings["remove_unused_columns"] = False
    arguments = trl.SFTConfig(max_length=length, **settings) if is_sft else transformers.TrainingArguments(**settings)
    batch = arguments.train_batch_size * arguments.gradient_accumulation_steps * arguments.world_size
    samples = make_samples(case["images"], placeholder, length, batch * arguments.max_steps)
    if is_sft:
        return trl.SFTTrainer(loaded, arguments, train_dataset=samples, processing_class=processor,
                              peft_config=adapters)
    return transformers.Trainer(peft.get_peft_model(loaded, adapters) if adapters else loaded, arguments,
                                DataCollatorForVisionLanguageModeling(processor, length), samples)
