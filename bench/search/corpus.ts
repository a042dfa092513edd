/** The articles of a dictionary in dictd's format, such as Debian's package dict-gcide installs. */
import { existsSync, readFileSync } from 'node:fs'
import { gunzipSync } from 'node:zlib'

export type Article = { readonly id: number; readonly title: string; readonly body: string }

const DIRECTORY = '/usr/share/dictd'
const BASE64 = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/'

export const hasDictionary = (name: string): boolean =>
  ['index', 'dict.dz'].every((extension) => existsSync(`${DIRECTORY}/${name}.${extension}`))

/** A fixed permutation of the 32-bit numbers. */
export const scrambled = (n: number): number => Math.imul(n ^ (n >>> 15), 2_654_435_761) >>> 0

function numberOf(digits: string): number {
  let value = 0
  for (const digit of digits) value = value * BASE64.length + BASE64.indexOf(digit)
  return value
}

/** In a fixed, shuffled order. An article's id stands for the time of its creation. */
export function readDictionary(name: string): readonly Article[] {
  const contents = gunzipSync(readFileSync(`${DIRECTORY}/${name}.dict.dz`))
  const byOffset = new Map<number, Omit<Article, 'id'>>()
  for (const line of readFileSync(`${DIRECTORY}/${name}.index`, 'utf8').split('\n')) {
    const [title = '', offset = '', length = ''] = line.split('\t')
    const start = numberOf(offset)
    // Several headwords may share an article, and those with 00 describe the database.
    if (length === '' || title.startsWith('00') || byOffset.has(start)) continue
    const body = contents.toString('utf8', start, start + numberOf(length))
    byOffset.set(start, { title, body: body.replaceAll(/\s+/g, ' ').trim() })
  }
  return [...byOffset]
    .toSorted(([a], [b]) => scrambled(a) - scrambled(b))
    .map(([, { title, body }], id) => ({ id, title, body }))
}
