// Reads the library's tree of a file's XML. Its nodes never change: an edit replaces a node and its ancestors.

/**
 * @typedef {object} XmlNode
 * @property {string} id
 * @property {string} [localName]
 * @property {string} [value] only in a node of text
 * @property {{ localName: string, value: string }[]} [attributes]
 * @property {XmlNode[]} [children]
 */

/** @param {XmlNode} node @param {string} id @returns {XmlNode | undefined} */
export const findNode = (node, id) => (node.id === id ? node : node.children?.values().map((child) => findNode(child, id)).find(Boolean));

/** @param {XmlNode | undefined} node @param {string} localName */
export const childrenOf = (node, localName) => node?.children?.filter((child) => child.localName === localName) ?? [];

/** @param {XmlNode} node @param {string} localName */
export const attributeOf = (node, localName) => node.attributes?.find((each) => each.localName === localName)?.value;

/**
 * Return a function that lists the matching nodes of a tree. After an edit, it looks only at what has changed.
 * @param {(node: XmlNode) => boolean} matches
 */
export function nodeFinder(matches) {
  /** @type {WeakMap<XmlNode, XmlNode[]>} */
  const known = new WeakMap();
  /** @param {XmlNode} node @returns {XmlNode[]} */
  function find(node) {
    let found = known.get(node);
    if (!found) {
      const within = node.children?.flatMap(find) ?? [];
      found = matches(node) ? [node, ...within] : within;
      known.set(node, found);
    }
    return found;
  }
  return find;
}

/** Return a tree in which one node has other children. @param {XmlNode} node @param {string} id @param {XmlNode[]} children @returns {XmlNode} */
export function withChildren(node, id, children) {
  if (node.id === id) {
    return { ...node, children };
  }
  const changed = node.children?.map((child) => withChildren(child, id, children));
  return changed?.some((child, index) => child !== node.children?.[index]) ? { ...node, children: changed } : node;
}

/** Return an edit of the library's package that gives a part another tree. @param {{ name: string }} part @param {XmlNode} root */
export const replacingRoot = (part, root) => (/** @type {any} */ file) => ({ ...file, parts: new Map(file.parts).set(part.name, { ...part, root }) });
