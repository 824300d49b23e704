// Searchable menus of models and clusters.

// Returns whether `text` has every word of `query`. Case and punctuation are ignored, so "llama 3.1" finds llama3.1-8b.
function matchesQuery(text, query) {
  const plain = (words) => words.toLowerCase().replace(/[^a-z0-9. ]/g, "");
  return plain(query).split(" ").every((word) => plain(text).replaceAll(" ", "").includes(word));
}

// Asks the server to describe the model or cluster `name`, such as "20b" or "4090". Resolves to "" for an unknown name.
const describeName = (menu, name) => post({ do: menu.name, name }).then(({ description }) => description, () => "");

// Returns the option of `menu` with the typed `name`. If the menu lacks it but the server recognizes the name, returns
// a new option. Otherwise returns null.
async function optionNamed(menu, name) {
  const known = [...menu.options].find((option) => option.text === name && !option.disabled);
  if (known || !name) return known ?? null;
  const title = await describeName(menu, name);
  return title ? Object.assign(new Option(name), { title }) : null;
}

// Adds a searchable combobox for the <select> element `menu`, which stays in the form and holds the value. Keyboard
// handling follows the ARIA pattern "editable combobox with list autocomplete". Returns two functions: `showValue`
// copies the menu's value to the combobox, and `settle` selects the typed name, or marks the form invalid if the name
// is unknown.
function addPicker(menu) {
  const list = element("div", { id: `${menu.name}-choices`, className: "choices", role: "listbox", hidden: true,
                                ariaLabel: menu.ariaLabel, tabIndex: -1 });
  const input = element("input", { id: `${menu.name}-search`, role: "combobox", ariaLabel: menu.ariaLabel,
                                   ariaAutoComplete: "list", placeholder: "Type to search", spellcheck: false });
  const none = element("p", { className: "hint bad", role: "status" });
  input.setAttribute("aria-controls", list.id);
  menu.classList.add("picked");
  menu.before(element("div", { className: "picker" }, input, list, none));
  // While the input holds typed text, `lookup` is a promise of the menu option that the text names.
  let choices = [], active = 0, lookup = null, shownValue = null;

  function activate(index) {
    active = Math.max(0, Math.min(index, choices.length - 1));
    choices.forEach((choice, other) => { choice.ariaSelected = String(other === active); });
    input.setAttribute("aria-activedescendant", choices[active]?.id ?? "");
    choices[active]?.scrollIntoView({ block: "nearest" });
  }
  function close() {
    list.hidden = true;
    input.ariaExpanded = "false";
    input.removeAttribute("aria-activedescendant");
  }
  function complain(text) {
    none.textContent = text;
    input.setCustomValidity(text);
  }
  function revert() {
    close();
    complain("");
    lookup = null;
    shownValue = menu.value;
    input.value = menu.selectedOptions[0]?.text ?? "";
  }
  function choose(option) {
    if (!option.isConnected) menu.append(option);
    menu.value = option.value;
    revert();
    menu.dispatchEvent(new Event("input", { bubbles: true }));
  }
  // Opens the list with the options that match `query`. The exact match `named`, if any, comes first.
  function open(query, named) {
    const matches = (option) => option !== named && !option.disabled && matchesQuery(`${option.text}/${option.title}`, query);
    choices = [...named ? [named] : [], ...[...menu.options].filter(matches)].map((option, index) => element(
      "div", { id: `${list.id}-${index}`, role: "option", onclick: () => choose(option) }, option.text,
      option.dataset.current ? element("span", { className: "tag" }, "current") : "", element("small", {}, option.title)));
    list.replaceChildren(...choices);
    list.hidden = choices.length === 0;
    input.ariaExpanded = String(!list.hidden);
    activate(0);
  }
  async function settle() {
    const awaited = lookup, option = await lookup;
    if (!awaited || awaited !== lookup) return;
    if (option) choose(option);
    else complain(`No ${menu.name === "model" ? "model" : "cluster"} is named “${input.value.trim()}”. Choose one from the list.`);
  }
  function showValue() {
    if (lookup && menu.value === shownValue) return;
    const [option] = menu.selectedOptions;
    // An option that was created from the URL has no description yet, so fetch one from the server.
    if (menu.value !== shownValue && option && !option.title && !option.value.startsWith("@"))
      describeName(menu, option.value).then((title) => {
        option.title = title;
        updateQuestion();
      });
    revert();
  }

  input.onfocus = () => input.select();
  input.onclick = () => list.hidden && open("");
  input.onblur = () => {
    close();
    settle();
  };
  input.oninput = (event) => {
    event.stopPropagation();  // Keep the form from treating search text as a changed input.
    const query = input.value.trim();
    complain("");
    open(query);
    const started = lookup = optionNamed(menu, query).then((option) => {
      if (option && started === lookup && document.activeElement === input) open(query, option);
      return option;
    });
  };
  input.onkeydown = (event) => {
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (step) list.hidden ? open("") : activate(active + step);
    else if (event.key === "Escape") revert();
    else if (event.key === "Enter" && (!list.hidden || lookup)) Promise.resolve(lookup).then(() => list.hidden ? settle() : choices[active].click());
    else return;
    event.preventDefault();
  };
  list.onmousedown = (event) => event.preventDefault();  // Keep the focus in the text input.
  menu.form.addEventListener("reset", () => { lookup = null; });
  return { showValue, settle };
}
