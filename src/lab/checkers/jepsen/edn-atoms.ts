/** Parses an EDN atom: a number, keyword, symbol, nil or boolean. */
import { type Edn, NIL } from './edn.ts'

const NUMBER = /^[+-]?\d+(?:\.\d+)?(?:[eE][+-]?\d+)?[NM]?$/
/** Clojure prints the hash of an object like this: `#object[java.net.Socket 0x1b28cdfa "…"]`. */
const HEXADECIMAL = /^0x[\da-f]+$/i
const FRACTION = /^[+-]?\d+\/\d+$/

/** Parses an EDN token. Returns its value, or an error message. */
export function atomOf(token: string): Edn | string {
  if (token === 'nil') return NIL
  if (token === 'true' || token === 'false') return { kind: 'boolean', value: token === 'true' }
  if (token.startsWith(':'))
    return token === ':' ? 'a keyword without a name' : { kind: 'keyword', text: token.slice(1) }
  // Clojure ratios such as `1/3` stay symbols, because JavaScript numbers cannot represent them.
  if (!/^[+-]?\d/.test(token) || FRACTION.test(token)) return { kind: 'symbol', text: token }
  if (HEXADECIMAL.test(token)) return { kind: 'number', text: String(BigInt(token)) }
  if (!NUMBER.test(token)) return `${token} is not a number`
  return { kind: 'number', text: token.replace(/[NM]$/, '').replace(/^\+/, '') }
}
