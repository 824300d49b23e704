// The plan editor. Edits are a query string of paths and values, such as "plan.tp=2&num_gpus=16", with the latest one
// last.

const editor = byId("changes");
const keyOf = (path) => path.split(".").at(-1);
const pathOf = (key) => [...editor.elements].find((control) => keyOf(control.name) === key)?.name ?? `plan.${key}`;
const typed = (text) => /^(\d+|true|false|null)$/.test(text) ? JSON.parse(text) : text;
const valueText = (value) => typeof value === "object" ? "custom" : String(value);
const editPairs = (edits) => [...new URLSearchParams(edits)].map(([path, value]) => [keyOf(path), typed(value)]);

// These frameworks have only data parallelism (is_data_parallel_only in sim/frameworks).
const TRAINERS = ["accelerate", "torchtune", "unsloth"];
const frameworkOf = (stack) => stack?.software?.framework ?? (stack?.like && frameworkOf(stack.like));

// These keys of planValues() describe the job, and are not settings.
const JOB_FACTS = ["num_layers", "has_experts", "is_captured", "is_trainer", "node_gpus", "most_gpus"];

const splitsModel = (plan) => plan.num_gpus > 1 && !plan.is_trainer;
const hasReplicas = (plan) => plan.num_gpus > plan.tp * plan.pp;
// A control is shown while its condition holds. The others always apply.
const CONTROL_CONDITIONS = {
  num_gpus: (plan) => plan.most_gpus !== 1,
  tp: (plan) => plan.tp > 1 || splitsModel(plan),
  pp: (plan) => plan.pp > 1 || splitsModel(plan),
  cp: (plan) => plan.cp > 1 || splitsModel(plan),
  ep: (plan) => plan.ep > 1 || (splitsModel(plan) && plan.has_experts),
  schedule: (plan) => plan.pp > 1,
  virtual_stages: (plan) => plan.pp > 1,
  sequence_parallel: (plan) => plan.tp > 1,
  zero_stage: hasReplicas,
  overlap_grad_reduce: (plan) => hasReplicas(plan) && plan.zero_stage < 2,
  overlap_param_gather: (plan) => hasReplicas(plan) && [1, 2].includes(plan.zero_stage),
  nic_bandwidth: (plan) => Boolean(plan.nic_bandwidth) && plan.num_gpus > plan.node_gpus,
};

// Returns the values of the editor's fields in a prediction, by key, or null if the prediction has failed.
function planValues(result) {
  if (!result.ok) return null;
  const { plan, model, topology, stack, capture } = JSON.parse(result.scenario);
  const { num_gpus, global_batch_size, seq_len, precision } = JSON.parse(result.output);
  const { dp, ...settings } = plan ?? {};
  return { ...PLAN_DEFAULTS, ...settings, num_gpus, global_batch_size, seq_len, precision,
           nic_bandwidth: topology.node?.nic_bandwidth, num_layers: model?.num_layers,
           has_experts: model?.num_experts > 1, is_captured: Boolean(capture), is_trainer: TRAINERS.includes(frameworkOf(stack)),
           node_gpus: topology.node?.gpus, most_gpus: topology.num_nodes * topology.node?.gpus };
}

const followedSettings = (first, edits) => first && !first.is_captured && edits ? dependentSettings(first, editPairs(edits)) : {};

function editsLabel(first, edits) {
  const followed = followedSettings(first, edits);
  const shownValue = (path, value) => keyOf(path) in followed ? followed[keyOf(path)] : value;
  return capitalized([...new URLSearchParams(edits)].map(([path, value]) => settingWords(path, shownValue(path, value))).join(", "));
}

// Returns the fields of a request for `edits` and the settings that follow them.
function editFields(first, edits) {
  const followed = Object.entries(followedSettings(first, edits)).map(([key, value]) => [pathOf(key), String(value)]);
  return Object.fromEntries([...new URLSearchParams(edits), ...followed]);
}

// Shows the values of the edited plan. `first` has those of the first plan, and `result` is the edited plan's prediction.
function showEditor(first, edits, result) {
  const followed = followedSettings(first, edits), focused = document.activeElement;
  const values = planValues(result) ?? { ...PLAN_DEFAULTS, ...first, ...Object.fromEntries(editPairs(edits)), ...followed };
  const edited = new URLSearchParams(edits), controls = [...editor.querySelectorAll(".fields [name]")];
  for (const control of controls) {
    const key = keyOf(control.name), isFixed = first?.is_captured && !["num_gpus", "nic_bandwidth"].includes(key);
    if (control.options || control !== focused || !edited.has(control.name)) setControl(control, valueText(values[key] ?? ""));
    // Without a first plan, nothing is known about the job, and any control may repair it.
    const applies = !first || edited.has(control.name) || (CONTROL_CONDITIONS[key]?.(values) ?? true);
    control.parentElement.hidden = Boolean(isFixed) || !applies;
    control.classList.toggle("edited", edited.has(control.name) || key in followed);
  }
  const hasControl = (key) => JOB_FACTS.includes(key) || controls.some(({ name }) => keyOf(name) === key);
  byId("removals").replaceChildren(...Object.entries(first ?? {}).filter(([key]) => !hasControl(key)).map(([key, value]) => {
    const box = checkbox(`plan.${key}`, "null", value === true ? valueWords(key) : settingWords(`plan.${key}`, valueText(value)));
    Object.assign(box.control, { checked: (values[key] ?? null) !== null, disabled: key in followed });
    return box;
  }));
  byId("removals").parentElement.hidden = byId("removals").children.length === 0;
  if (focused?.type === "checkbox" && !focused.isConnected) editor.elements[focused.name]?.focus();
  const changes = Object.entries(followed).map(([key, value]) => settingWords(pathOf(key), value)).join(", ");
  byId("followed").textContent = changes && `Also changed, to keep the plan valid: ${changes}.`;
}

const showEdits = (edits) => navigate({ edit: edits || [] });

// Adds `changes`, which are [path, value] pairs, to the edits. An empty value removes an edit.
function editPlan(changes) {
  const edits = new URLSearchParams(currentState().get("edit") ?? "");
  for (const [path, value] of changes) {
    edits.delete(path);
    if (value) edits.append(path, value);
  }
  showEdits(String(edits));
}

// Returns a button for a line of an error message whose remedy the editor can apply, or "". The command derives dp.
function remedyButton(line) {
  const options = line.match(/:((?: --set [\w.]+=\w+)+)$/)?.[1] ?? "";
  const changes = [...options.matchAll(/(\S+)=(\S+)/g)].map((match) => match.slice(1)).filter(([path]) => path !== "plan.dp");
  const isEditable = ([path]) => path.startsWith("plan.") || editor.elements[path] || /^training\.(loss|batching|optimizer)$/.test(path);
  if (byId("editor").hidden || byId("plans").hidden || changes.length === 0 || !changes.every(isEditable)) return "";
  return linkButton("Try this", () => editPlan(changes));
}

editor.onchange = ({ target }) => {
  const value = target.value.trim().replace(/^(\d+)k$/i, (_, digits) => 1024 * digits);
  if (target.reportValidity()) editPlan([[target.name, target.checked ? "" : value]]);
};
editor.onsubmit = (event) => event.preventDefault();
byId("keep-plan").onclick = () => navigate({ plan: [...currentState().getAll("plan"), currentState().get("edit")] });
byId("reset-plan").onclick = () => showEdits("");
