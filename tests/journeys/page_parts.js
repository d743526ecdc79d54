// Describes each element by what its accessibility depends on, without its wording, ids and addresses.
// Returns [index of the parent, description] for all elements, in the order of `window.describedElements`.

(() => {
  const REFERENCE = /^(for|list|headers|aria-(labelledby|describedby|controls|owns|activedescendant|errormessage))$/;
  const WORDING = /^(id|name|value|title|alt|placeholder|href|src|action|content|datetime|data-.*|aria-(label|description))$/;
  const STYLES = ["color", "backgroundColor", "opacity", "fontSize", "fontWeight", "textDecorationLine"];

  const hasText = (node) => Boolean(node?.textContent.trim());
  const ownText = (element) => [...element.childNodes].map((node) => (node instanceof Text ? node.data : "")).join("").trim();
  const hasSharedId = (element) => Boolean(element.getAttribute("id")) && document.getElementById(element.getAttribute("id")) !== element;

  function describeValue({ name, value }) {
    if (REFERENCE.test(name)) {
      return value.split(" ").map((id) => document.getElementById(id)).map((target) => target && hasText(target));
    }
    return WORDING.test(name) ? Boolean(value.trim()) : value;
  }

  function describeLook(element) {
    if (!element.checkVisibility({ visibilityProperty: true })) {
      return "hidden";
    }
    const style = getComputedStyle(element);
    const overflows = element.scrollHeight > element.clientHeight || element.scrollWidth > element.clientWidth;
    return [...STYLES.map((name) => style[name]), overflows && style.overflow];
  }

  const elements = [...document.querySelectorAll("*")];
  const indexes = new Map(elements.map((element, index) => [element, index]));
  // axe leaves out all that is behind a modal dialog.
  const modal = [...document.querySelectorAll(":modal")].at(-1);
  const describe = (element) => JSON.stringify([
    element.localName,
    [...element.attributes].map((attribute) => [attribute.name, describeValue(attribute)]),
    // axe does not judge the contrast of a single character.
    Math.min([...ownText(element)].length, 2),
    element.ariaLabel?.toLowerCase().includes(element.textContent.trim().toLowerCase()),
    element.labels instanceof NodeList && [...element.labels].map(hasText),
    hasSharedId(element),
    modal?.contains(element),
    describeLook(element),
  ]);
  window.describedElements = elements;
  return JSON.stringify(elements.map((element) => [indexes.get(element.parentElement), describe(element)]));
})();
