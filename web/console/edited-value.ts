/** Converts a value to the text that an operator edits, and back. JSON is edited formatted, and stays JSON. */
import { fromHex, toHex, utf8 } from '../../src/platform/base/index.ts'
import { compactJson, editableText, prettyPrintJson } from './format.ts'

export type EditedValue =
  | { readonly value: Uint8Array; readonly problem?: undefined }
  | { readonly value?: undefined; readonly problem: string }

export type Editing = {
  readonly isHex: boolean
  /** The text that stands for these bytes. */
  readonly write: (bytes: Uint8Array) => string
  readonly read: (typed: string) => EditedValue
}

/** A lone number may be plain text, which can become any other. */
const JSON_START = /^\s*["[{]/
const OBJECT_START = /^\s*\{/

function syntaxErrorIn(json: string): string | undefined {
  try {
    JSON.parse(json)
    return undefined
  } catch (error) {
    return (error as Error).message
  }
}

const isJson = (text: string): boolean => JSON_START.test(text) && syntaxErrorIn(text) === undefined

/** `old` is empty for a new value. */
export function editingOf(old: Uint8Array): Editing {
  const oldText = editableText(old)
  if (oldText === undefined) return { isHex: true, write: toHex, read: readHex }
  const wasJson = isJson(oldText)
  const write = (bytes: Uint8Array): string => {
    const text = editableText(bytes) ?? toHex(bytes)
    return wasJson && isJson(text) ? prettyPrintJson(text) : text
  }
  const written = write(old)
  const isCompact = wasJson && !oldText.includes('\n')
  const read = (typed: string): EditedValue => {
    if (typed === written) return { value: old }
    const mustBeJson = wasJson || (oldText === '' && /^\s*\{\s*"/.test(typed))
    const error = mustBeJson ? syntaxErrorIn(typed) : undefined
    if (error !== undefined) return { problem: `This is not valid JSON: ${error}` }
    if (wasJson && OBJECT_START.test(oldText) && !OBJECT_START.test(typed))
      return { problem: 'The value is a JSON object, and must stay one.' }
    return { value: utf8(isCompact ? compactJson(typed) : typed) }
  }
  return { isHex: false, write, read }
}

function readHex(typed: string): EditedValue {
  const value = fromHex(typed.replaceAll(/\s/g, ''))
  return value === undefined ? { problem: 'This is not hex: it takes two digits for each byte.' } : { value }
}
