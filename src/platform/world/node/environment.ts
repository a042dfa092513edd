/** Reads environment variables, which often come from a secret that ends in a line end, or from a file with CRLF. */
import { plainText, refuse, unquoted } from '../../base/index.ts'

export type Variables = Readonly<Record<string, string | undefined>>

/** Returns a variable without surrounding white space and quotes, or undefined if it is empty. Throws `usage`. */
export function variable(name: string, variables: Variables = process.env): string | undefined {
  return oneLine(name, unquoted(trimmed(trimmed(variables[name] ?? '').replace(/^[“‘](.*)[”’]$/s, '"$1"'))))
}

/** Like `variable`, but keeps trailing spaces, which may be part of a password. */
export function secretVariable(name: string, variables: Variables = process.env): string | undefined {
  const value = (variables[name] ?? '').trimStart().replace(/[\r\n]+$/, '')
  return oneLine(name, unquoted(value))
}

/** Trims white space and invisible characters. The rest may be a path, which can contain any character. */
function trimmed(text: string): string {
  const isBlank = (character: string): boolean => plainText(character).trim() === ''
  const characters = Array.from(text)
  const first = characters.findIndex((character) => !isBlank(character))
  const last = characters.findLastIndex((character) => !isBlank(character))
  return first === -1 ? '' : characters.slice(first, last + 1).join('')
}

function oneLine(name: string, value: string): string | undefined {
  if (/[\r\n]/.test(value)) refuse('usage', `the variable ${name} has more than one line`)
  return value === '' ? undefined : value
}
