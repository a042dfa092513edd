/**
 * A minimal XML writer and parser for S3: elements, text, CDATA and comments. Attributes are ignored and DTDs rejected,
 * which rules out entity expansion and XXE attacks. Source: XML 1.0.
 */
import { ok, strictText, utf8, type Result } from '../../platform/base/index.ts'
import { s3Error, type S3Error } from './errors.ts'

/** An element's children, as name and value pairs. Undefined values are omitted. A name may include attributes. */
export type Tree = readonly (readonly [name: string, value: string | number | boolean | Tree | undefined])[]

const NAMESPACE = 'http://s3.amazonaws.com/doc/2006-03-01/'
const ENTITIES: Readonly<Record<string, string>> = { amp: '&', lt: '<', gt: '>', quot: '"', apos: "'" }
const MAX_DEPTH = 8

/** Characters that XML forbids even as character references (XML 1.0 section 2.2), but object keys may contain. */
const UNWRITABLE = /[^\t\n\r -\ud7ff\ue000-\ufffd\u{10000}-\u{10ffff}]/gu
const REPLACEMENT = '\ufffd'

/** Whether a string survives a round trip through XML. */
export const isWritable = (text: string): boolean => text.search(UNWRITABLE) === -1

/**
 * Escapes text. Line breaks become character references, because parsers normalize them. Characters that XML forbids
 * become U+FFFD, because one would make a parser reject the whole response.
 */
function escaped(text: string): string {
  return text.replaceAll(UNWRITABLE, REPLACEMENT).replaceAll(/[^ !#-%'-;=?-~\u0080-\ufffd]/g, (character) => {
    const name = Object.entries(ENTITIES).find(([, decoded]) => decoded === character)?.[0]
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

/** Serializes an XML document. Every root but `Error` is in the S3 namespace. */
export function xmlOf(root: string, tree: Tree): Uint8Array {
  const space = root === 'Error' ? '' : ` xmlns="${NAMESPACE}"`
  return utf8(`<?xml version="1.0" encoding="UTF-8"?>\n<${root}${space}>${written(tree)}</${root}>`)
}

export type Element = { readonly name: string; readonly text: string; readonly children: readonly Element[] }

export const childOf = ({ children }: Element, name: string): Element | undefined =>
  children.find((child) => child.name === name)

type Open = { readonly name: string; text: string; readonly children: Element[] }

export function readXml(bytes: Uint8Array): Result<Element, S3Error> {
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
      const decoded = unescaped(plain)
      if (decoded === undefined) return malformed('it has an invalid entity')
      inner.text += decoded
    } else if (literal !== undefined) inner.text += literal.replaceAll('\r\n', '\n')
    else if (name === undefined) continue
    else if (closes === '/') {
      if (inner === root || inner.name !== localName(name)) return malformed(`</${name}> has no opening tag`)
      open.pop()
    } else {
      const element: Open = { name: localName(name), text: '', children: [] }
      inner.children.push(element)
      if (isEmpty !== '/') open.push(element)
      if (open.length > MAX_DEPTH) return malformed('its elements are too deep')
    }
  }
  const [only] = root.children
  if (open.length > 1 || only === undefined || root.children.length > 1 || root.text.trim() !== '')
    return malformed('it must have exactly one root element, with all tags closed')
  return ok(only)
}

function localName(name: string): string {
  return name.slice(name.indexOf(':') + 1)
}

/** Decodes entities and character references. Returns undefined if one is invalid. */
function unescaped(text: string): string | undefined {
  let isKnown = true
  const decoded = text.replaceAll('\r\n', '\n').replaceAll(/&([^;&]{0,10});?/g, (whole, name: string) => {
    const [, hex, decimal] = /^#(?:x([0-9a-f]{1,6})|(\d{1,7}))$/i.exec(name) ?? []
    const code = hex === undefined ? Number(decimal ?? 'none') : Number.parseInt(hex, 16)
    const numbered = code <= 0x10ffff ? String.fromCodePoint(code) : undefined
    const character = Object.hasOwn(ENTITIES, name) ? ENTITIES[name] : numbered
    isKnown &&= character !== undefined && whole.endsWith(';')
    return character ?? ''
  })
  // Reject lone surrogates: UTF-8 would turn one into U+FFFD, and so change which object key is meant.
  return isKnown && !/\p{Surrogate}/u.test(decoded) ? decoded : undefined
}

function malformed(reason: string): Result<never, S3Error> {
  return s3Error('MalformedXML', `The body is not the XML that this operation needs: ${reason}.`)
}
