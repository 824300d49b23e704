distributed_type: FSDP
num_processes: 2
mixed_precision: bf16
fsdp_config:
  fsdp_auto_wrap_policy: TRANSFORMER_BASED_WRAP
  fsdp_activation_checkpointing: true
  fsdp_version: 2
parallelism_config:
  parallelism_config_cp_size: 2
