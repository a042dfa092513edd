/**
 * Writes and reads the XML of S3's API. It reads only what requests need: elements, text, CDATA and comments. It ignores the
 * values of attributes and refuses document types, so a small body can never expand to a large one or refer to other
 * documents. Source: XML 1.0.
 */
import type { Result } from '../../platform/base/index.ts'
import { ok, strictText, utf8 } from '../../platform/base/index.ts'
import type { Problem } from './problem.ts'
import { problem } from './problem.ts'

/**
 * The contents of an element: texts or further elements by name. Undefined ones are left out. Attributes may follow the
 * name.
 */
export type Tree = readonly (readonly [name: string, value: string | number | boolean | Tree | undefined])[]

const NAMESPACE = 'http://s3.amazonaws.com/doc/2006-03-01/'
const ENTITIES: Readonly<Record<string, string>> = { amp: '&', lt: '<', gt: '>', quot: '"', apos: "'" }
const DEEPEST = 8

/**
 * Matches the characters that XML cannot contain, not even by their numbers (XML 1.0 section 2.2). Names of objects can
 * have them.
 */
const UNWRITABLE = /[^\t\n\r -\ud7ff\ue000-\ufffd\u{10000}-\u{10ffff}]/gu
/** The character that stands for one that cannot be written. */
const REPLACEMENT = '\ufffd'

/** Returns whether a text comes back from XML as it was. */
export const isWritable = (text: string): boolean => text.search(UNWRITABLE) === -1

/**
 * Replaces special characters. Ends of lines are written by their numbers, because parsers would otherwise change them.
 * A parser refuses the whole answer if it has a single character that XML cannot contain, so these are replaced by
 * another one. The second expression matches every character that must not be written as it is.
 */
function escaped(text: string): string {
  return text.replaceAll(UNWRITABLE, REPLACEMENT).replaceAll(/[^ !#-%'-;=?-~\u0080-\ufffd]/g, (character) => {
    const name = Object.entries(ENTITIES).find(([, meant]) => meant === character)?.[0]
    return name === undefined ? `&#${character.charCodeAt(0)};` : `&${name};`
  })
}

function written(tree: Tree): string {
  return tree
    .map(([name, value]) => {
      if (value === undefined) return ''
      const inner = typeof value === 'object' ? written(value) : escaped(String(value))
      return `<${name}>${inner}</${name.replace(/ .*/, '')}>`
    })
    .join('')
}

/** Writes a document. All elements but errors belong to S3's namespace. */
export function xmlOf(root: string, tree: Tree): Uint8Array {
  const space = root === 'Error' ? '' : ` xmlns="${NAMESPACE}"`
  return utf8(`<?xml version="1.0" encoding="UTF-8"?>\n<${root}${space}>${written(tree)}</${root}>`)
}

export type Element = { readonly name: string; readonly text: string; readonly children: readonly Element[] }

export const childOf = ({ children }: Element, name: string): Element | undefined =>
  children.find((one) => one.name === name)

type Open = { readonly name: string; text: string; readonly children: Element[] }

export function readXml(bytes: Uint8Array): Result<Element, Problem> {
  const text = strictText(bytes)
  if (text === undefined) return malformed('it is not UTF-8')
  const root: Open = { name: '', text: '', children: [] }
  const open: Open[] = [root]
  const pieces =
    /<\?[^>]*\?>|<!--[\s\S]*?-->|<(\/?)([\w.:-]+)(?:\s+[\w.:-]+\s*=\s*(?:"[^"<]*"|'[^'<]*'))*\s*(\/?)>|([^<]+)|<!\[CDATA\[([\s\S]*?)\]\]>/y
  while (pieces.lastIndex < text.length) {
    const at = pieces.lastIndex
    const piece = pieces.exec(text)
    if (piece === null) return malformed(`there is something unexpected at character ${at}`)
    const [, closes, name, isEmpty, plain, literal] = piece
    const inner = open.at(-1) ?? root
    if (plain !== undefined) {
      const meant = unescaped(plain)
      if (meant === undefined) return malformed('it has an invalid entity')
      inner.text += meant
    } else if (literal !== undefined) inner.text += literal.replaceAll('\r\n', '\n')
    else if (name === undefined) continue
    else if (closes === '/') {
      if (inner === root || inner.name !== localName(name)) return malformed(`</${name}> closes nothing`)
      open.pop()
    } else {
      const element: Open = { name: localName(name), text: '', children: [] }
      inner.children.push(element)
      if (isEmpty !== '/') open.push(element)
      if (open.length > DEEPEST) return malformed('its elements are too deep')
    }
  }
  const [only] = root.children
  if (open.length > 1 || only === undefined || root.children.length > 1 || root.text.trim() !== '')
    return malformed('it is not one whole element')
  return ok(only)
}

function localName(name: string): string {
  return name.slice(name.indexOf(':') + 1)
}

/** Replaces entities by their characters. Returns undefined if the text has an entity that XML does not define. */
function unescaped(text: string): string | undefined {
  let isKnown = true
  const meant = text.replaceAll('\r\n', '\n').replaceAll(/&([^;&]{0,10});?/g, (whole, name: string) => {
    const [, hex, decimal] = /^#(?:x([0-9a-f]{1,6})|(\d{1,7}))$/i.exec(name) ?? []
    const code = hex === undefined ? Number(decimal ?? 'none') : Number.parseInt(hex, 16)
    const numbered = code <= 0x10ffff ? String.fromCodePoint(code) : undefined
    const character = Object.hasOwn(ENTITIES, name) ? ENTITIES[name] : numbered
    isKnown &&= character !== undefined && whole.endsWith(';')
    return character ?? ''
  })
  // UTF-8 would turn a lone surrogate into U+FFFD, which names another object.
  return isKnown && !/\p{Surrogate}/u.test(meant) ? meant : undefined
}

function malformed(why: string): Result<never, Problem> {
  return problem('MalformedXML', `The body is not the XML that this operation needs: ${why}.`)
}
