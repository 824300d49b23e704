// Rewrites stepcast's messages for the web page, replacing mentions of command-line flags with the names of the page's
// controls. This affects only the displayed text: if a pattern stops matching, the user sees the original message.

// Maps "path=value" to a readable name for that setting. The server supplies the names (sim/apps/html/pages/plain_words.h).
const settingNames = new Map();
const VALUE_NAMES = { true: "on", false: "off", one_f_one_b: "1F1B" };

const capitalized = (text) => text.charAt(0).toUpperCase() + text.slice(1);
const valueWords = (value) => Object.hasOwn(VALUE_NAMES, value) ? VALUE_NAMES[value] : String(value).replaceAll("_", " ");
const labelOf = (control) => [...control?.labels?.[0]?.childNodes ?? []].find((node) => node.nodeType === Node.TEXT_NODE)?.data.trim();

// Returns the label of the editor's control for the field `path`, to be used inside a sentence.
function fieldWords(path) {
  const label = labelOf(editor.querySelector(`.fields [name="${CSS.escape(path)}"]`));
  return label?.replace(/ \(.*/, "").replace(/^[A-Z](?=[a-z]+\b)/, (letter) => letter.toLowerCase()) ?? valueWords(keyOf(path));
}

// Describes a setting in words, as in "microbatch size 8" or "padding-free batches".
function settingWords(path, value) {
  if (String(value) === "null") return `default ${fieldWords(path)}`;
  return settingNames.get(`${path}=${value}`) ?? `${fieldWords(path)} ${valueWords(value)}`;
}

const PAGE_WORDING = [
  [/^(best\.json|plan\.json|scenario): /gm, ""],
  [/^plan does not/g, "The plan does not"],
  [/; `stepcast memory` shows .*--ignore-memory predicts anyway/g, ""],
  [/^padding_free;/g, "padding-free;"],
  [/\bstage 0 of 1\b/g, "each GPU"],
  // In a suggested fix, drop the percent change in step time, because its baseline is a plan that cannot run.
  [/^ +[+-]\d+ % step time \((.*?)\), (.*?): (--set .*)/g, "With $3: $1 per step, in $2."],
  [/^(Q?LoRA) fits \((.*)\): --q?lora(.*)/g, (_, name, figures, settings) => `${name} fits (${figures}): choose it under “Job”${settings && `, with${settings}`}.`],
  [/\b(with|as) --(offers|price)( or --offers)?\b/g, "in the table of prices"],
  [/in the topology's network_hardware/g, "under “Other designs and part prices”"],
  [/\byour switch_price\b/g, "your price per switch"],
  [/combined with --vary or --topologies/g, "combined with other designs"],
  [/--packing (?=--)/g, "--packing and "],
  [/ \(-o saves it, --launch prints its command\)/g, ""],
  [/--launch prints its script/g, "its row opens its script"],
  [/whose script --launch prints/g, "whose row opens its script"],
  [/\b(add|pass) (its log|the log|the run|it|them) with --measured/g, "upload $2 under “Measured runs”"],
  [/\badd --measured\b/g, "upload the log under “Measured runs”"],
  [/; use a stack fitted to such runs, or fit one \(stepcast fit\)/g, "; a measured run corrects this"],
  [/(?<==\S+) (?=--set )/g, ", "],
  [/--set ([\w.]+)=([^\s,;:]*[^\s,;:.])/g, (_, path, value) => settingWords(path, value)],
  [/: training\.[\w.]+=\w+(?=\))/g, ""],
  [/^For the scenario:$|^"plan": \{.*\}$/g, ""],
  [/slower --variants/g, "slower variants"],
  [/\btp \d+, pp \d+, .*|^Not tried[,:] .*/g, (fields) => fields.replace(/\w+_\w+/g, valueWords)],
  [/\b(undated, )?quotes\.csv\b/g, "the price in the table"],
];
// Display names for the flags whose name cannot be taken from the label of a form control.
const FLAG_NAMES = {
  measured: "Measured runs", launch: "Launch script", topologies: "Compare only these", topology: "Type of cluster",
  model: "Model", tokens: "Tokens", lora: "Fine-tuning with LoRA", qlora: "Fine-tuning with QLoRA", dpo: "DPO", vary: "Other designs",
  networks: "Compare networks",
};

const controlName = (flag) => FLAG_NAMES[flag] ?? labelOf(question.querySelector(`[name="${flag}"]`));

// Returns `text` with flags replaced by the names of the page's controls. Flags without a control, and complete command
// lines, are left unchanged.
function inPageWords(text) {
  for (const [pattern, replacement] of PAGE_WORDING) text = text.replace(pattern, replacement);
  return text.replace(/(?:stepcast \w+|capture it again with|\w\.py)(?: (?:\S+\.json|--?[\w-]+(?: [\w.,=/]*\w)?))+|(?<![\w-])--([a-z][a-z-]*)/g,
                      (found, flag) => flag && controlName(flag) ? `“${controlName(flag)}”` : found);
}

// Removes each clause or sentence, other than the first, that starts with a flag. After inPageWords(), such text is
// advice about a flag that the page has no control for.
const withoutFlagAdvice = (text) => text.replace(/(?:;|(?<=\.)) (?:predict )?--[a-z](?:[^.;]|\.\w)*(\.?)/g,
                                                 (found, period) => found.startsWith(";") ? period : "");

// Rewrites the text of a report with inPageWords() and withoutFlagAdvice(). Skips styles, code blocks and the title,
// which contains the user's name for the scenario.
function rewordTexts(root) {
  const isOwnText = (parent) => parent?.closest("h1, style, pre");
  const texts = document.createTreeWalker(root, NodeFilter.SHOW_TEXT);
  while (texts.nextNode())
    if (!isOwnText(texts.currentNode.parentElement)) texts.currentNode.data = withoutFlagAdvice(inPageWords(texts.currentNode.data));
}
