"""Stand-ins for Apex's fused optimizers, which launch one kernel per parameter group and dtype."""
from __future__ import annotations

from typing import Any

import torch

from stepcast_capture.stand_in import launch

SUBMODULES = "fused_adam fused_lamb fused_sgd"
Tensor = Any


class _Fused(torch.optim.Optimizer):
    _moments: tuple[str, ...] = ("exp_avg", "exp_avg_sq")
    _moment_dtype: Any = None  # the dtype of the optimizer state; None uses each weight's dtype
    _skipped_dtype: Any = None  # Weights of this dtype get no state and no update.

    def zero_grad(self) -> None:
        super().zero_grad()

    def _state_of(self, weight: Tensor) -> list[Tensor]:
        state = self.state[weight]
        if not state:
            state.update({name: torch.zeros_like(weight, dtype=self._moment_dtype) for name in self._moments})
        return [state[name] for name in self._moments]

    def _launch(self, weights: list[Tensor], gradients: list[Tensor], state: list[Tensor]) -> None:
        launch("apex.optimizer_update", [*weights, *gradients, *state], [*weights, *state])

    def _update(self, closure: Any) -> Any:
        loss = None if closure is None else closure()
        for group in self.param_groups:
            group["step"] = group.get("step", 0) + 1
            trained = [weight for weight in group["params"] if weight.grad is not None]
            for dtype in dict.fromkeys(weight.dtype for weight in trained if weight.dtype != self._skipped_dtype):
                weights = [weight for weight in trained if weight.dtype == dtype]
                self._launch(weights, [weight.grad for weight in weights],
                             [tensor for weight in weights for tensor in self._state_of(weight)])
        return loss

    def step(self, closure: Any = None) -> Any:
        return self._update(closure)


class FusedAdam(_Fused):
    _moment_dtype = torch.float32

    def __init__(self, params: Any, lr: float = 1e-3, bias_correction: bool = True, betas: Any = (0.9, 0.999),
                 eps: float = 1e-8, adam_w_mode: bool = True, weight_decay: float = 0.0, amsgrad: bool = False,
                 set_grad_none: bool = True, capturable: bool = False, master_weights: bool = False) -> None:
        if amsgrad or master_weights and not capturable:
            raise RuntimeError("FusedAdam has no AMSGrad, and has master weights only if it is capturable")
        super().__init__(params, {"lr": lr, "bias_correction": bias_correction, "betas": betas, "eps": eps,
                                  "weight_decay": weight_decay})
        self.adam_w_mode, self.set_grad_none = int(adam_w_mode), set_grad_none
        self.capturable, self.master_weights, self._step_supports_amp_scaling = capturable, master_weights, capturable
        if master_weights:  # Master weights are stored with the moments, to count as optimizer state.
            self._moments = (*self._moments, "master")

    def step(self, closure: Any = None, grads: Any = None, output_params: Any = None, scale: Any = None,
             grad_norms: Any = None, grad_scaler: Any = None) -> Any:
        if grad_scaler is not None:
            grad_scaler._check_inf_per_device(self)
        return self._update(closure)


class FusedLAMB(_Fused):
    def __init__(self, params: Any, lr: float = 1e-3, bias_correction: bool = True, betas: Any = (0.9, 0.999),
                 eps: float = 1e-6, weight_decay: float = 0.01, amsgrad: bool = False, adam_w_mode: bool = True,
                 grad_averaging: bool = True, set_grad_none: bool = True, max_grad_norm: float = 1.0,
                 use_nvlamb: bool = False) -> None:
        super().__init__(params, {"lr": lr, "bias_correction": bias_correction, "betas": betas, "eps": eps,
                                  "weight_decay": weight_decay, "grad_averaging": grad_averaging,
                                  "max_grad_norm": max_grad_norm})
        self.adam_w_mode, self.set_grad_none, self.use_nvlamb = int(adam_w_mode), set_grad_none, use_nvlamb

    def _launch(self, weights: list[Tensor], gradients: list[Tensor], state: list[Tensor]) -> None:
        """Records LAMB's two stages. The first stage overwrites the gradients with the updates. The second scales them
        by the trust ratios."""
        if weights[0].dtype == torch.bfloat16:
            raise RuntimeError("Apex's FusedLAMB takes only fp16 and fp32 weights, but these are bf16")
        with torch.no_grad():
            for tensors in (gradients, weights):
                torch._foreach_norm(tensors)
            launch("apex.optimizer_update", [*weights, *gradients, *state], [*gradients, *state])
            torch._foreach_norm(gradients)
            launch("apex.optimizer_update", [*weights, *gradients], weights)


class FusedSGD(_Fused):
    _moments = ("momentum_buffer",)
    _skipped_dtype = torch.bfloat16

    def __init__(self, params: Any, lr: Any = None, momentum: float = 0, dampening: float = 0, weight_decay: float = 0,
                 nesterov: bool = False, wd_after_momentum: bool = False, materialize_master_grads: bool = True,
                 set_grad_none: bool = False) -> None:
        super().__init__(params, {"lr": lr, "momentum": momentum, "dampening": dampening, "weight_decay": weight_decay,
                                  "nesterov": nesterov})
        self.wd_after_momentum, self.set_grad_none = wd_after_momentum, set_grad_none
