/**
 * A proof-of-work ledger. With anonymous participants, voting is open to Sybil attacks. Instead, each page (block)
 * needs a nonce that makes its hash small, and the chain with the most work wins. Changing an old page means redoing
 * its work and that of all later pages, faster than everyone else.
 */
import { createHash } from 'node:crypto'

type Page = { readonly before: string; readonly text: string; readonly number: number }

/** The difficulty: leading hex zeros of a hash. Each one multiplies the work by 16, but verifying stays one hash. */
const ZEROS = 4

const hashOf = ({ before, text, number }: Page): string =>
  createHash('sha256').update(`${before} ${number} ${text}`).digest('hex')
const isWorked = (page: Page): boolean => hashOf(page).startsWith('0'.repeat(ZEROS))

function work(before: string, text: string): Page {
  for (let number = 0; ; number++) {
    const page = { before, text, number }
    if (isWorked(page)) return page
  }
}

const isRight = (pages: readonly Page[]): boolean =>
  pages.every((page, i) => isWorked(page) && (i === 0 || page.before === hashOf(pages[i - 1] as Page)))

const pages: Page[] = []
for (const text of ['ann has 10', 'ann gives bob 3', 'bob gives eve 1'])
  pages.push(work(pages.length === 0 ? '' : hashOf(pages.at(-1) as Page), text))
const tries = pages.reduce((sum, { number }) => sum + number + 1, 0)
console.log(`3 pages took ${tries} hashes, and checking them takes 3: ${isRight(pages) ? 'right' : 'wrong'}`)

const changed = pages.with(1, { ...(pages[1] as Page), text: 'ann gives bob 9' })
console.log(`with a changed page: ${isRight(changed) ? 'right' : 'wrong'}`)

/** The probability that an attacker with this share of the hash power catches up from `behind` pages back. */
function overtakes(share: number, behind: number): number {
  // Gambler's ruin: the chance of gaining one page is the ratio of the two shares.
  return share >= 0.5 ? 1 : (share / (1 - share)) ** behind
}
for (const share of [0.1, 0.3, 0.5]) {
  const chance = (100 * overtakes(share, 6)).toPrecision(2)
  console.log(`with ${share * 100} % of all computers, 6 pages are rewritten in ${Number(chance)} of 100 attempts`)
}
