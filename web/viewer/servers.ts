/** Shows the state of every server at the cursor: its role, and its log beside those of the others. */
import type { Picture } from '../../src/lab/visualization/picture.ts'
import { element } from './element.ts'
import { bisect } from './events.ts'

const SHOWN_ENTRIES = 12
/** The number of colours for terms in the style sheet. Terms use them in turn. */
const TERM_COLOURS = 6

type Server = {
  readonly name: string
  readonly role: string
  readonly term: number
  readonly commit: number
  readonly applied: number
  readonly durable: number
  readonly last: number
  /** The log's term ranges, oldest first. */
  readonly runs: readonly { readonly first: number; readonly term: number }[]
}

export function serversAt(picture: Picture, atMs: number): readonly Server[] {
  return picture.states.map((states, server) => {
    const at = bisect(states.atMs, atMs, true) - 1
    const runs = picture.texts[states.runs[at] ?? -1] ?? ''
    return {
      name: picture.lanes[server] ?? '',
      role: at < 0 ? 'down' : (picture.roles[states.role[at] ?? 0] ?? ''),
      term: states.term[at] ?? 0,
      commit: states.commit[at] ?? 0,
      applied: states.applied[at] ?? 0,
      durable: states.durable[at] ?? 0,
      last: states.last[at] ?? 0,
      runs: runs.split(' ').flatMap((run) => {
        const [first, term] = run.split('/').map(Number)
        return first === undefined || term === undefined ? [] : [{ first, term }]
      }),
    }
  })
}

export function serverTable(servers: readonly Server[]): HTMLElement {
  const head = ['', 'role', 'term', 'commit', 'applied', 'log'].map((name) => element('th', name))
  const body = servers.map(({ name, role, term, commit, applied, durable, last }) => {
    const log = durable < last ? `${last} (${durable} on disk)` : String(last)
    const words = role === 'preCandidate' ? 'pre-candidate' : role
    const cells = [words, term, commit, applied, log].map((words) => element('td', String(words)))
    const row = element('tr', '', [element('th', name), ...cells])
    row.dataset['role'] = role
    return row
  })
  return element('table', '', [element('thead', '', [element('tr', '', head)]), element('tbody', '', body)])
}

/**
 * Makes a table of the newest entries, with one row for each index. If two servers differ at an index, its row is
 * marked.
 */
export function logTable(picture: Picture, servers: readonly Server[]): HTMLElement {
  const newest = Math.max(0, ...servers.map(({ last }) => last))
  const rows = Array.from({ length: Math.min(SHOWN_ENTRIES, newest) }, (_, i) => newest - i).map((index) => {
    const terms = servers.map((server) => termOf(server, index))
    const known = terms.filter((term) => term !== undefined && term > 0)
    const cells = servers.map((server, i) => cellOf(server, index, terms[i]))
    const words = [...new Set(known)].map((term) => picture.texts[picture.entries[`${index}/${term}`] ?? -1] ?? '')
    const row = element('tr', '', [element('th', String(index)), ...cells, element('td', words.join(' | '))])
    if (new Set(known).size > 1) row.className = 'differs'
    return row
  })
  const head = ['', ...servers.map(({ name }) => name), 'asks for'].map((name) => element('th', name))
  return element('table', '', [element('thead', '', [element('tr', '', head)]), element('tbody', '', rows)])
}

/**
 * Returns the term of the entry at an index. Returns undefined if the log does not contain the entry, and 0 if it was
 * compacted.
 */
function termOf({ last, runs }: Server, index: number): number | undefined {
  if (index > last) return undefined
  return runs.findLast(({ first }) => first <= index)?.term ?? 0
}

function cellOf({ commit, durable }: Server, index: number, term: number | undefined): HTMLElement {
  if (term === undefined) return element('td')
  if (term === 0) return element('td', '·')
  const chip = element('b', String(term))
  chip.dataset['term'] = String(term % TERM_COLOURS)
  const isCommitted = index <= commit
  const isDurable = index <= durable
  chip.className = isCommitted ? 'committed' : isDurable ? 'durable' : 'written'
  chip.title = `term ${term}, ${isCommitted ? 'committed' : isDurable ? 'on disk, not committed' : 'not on disk yet'}`
  return element('td', '', [chip])
}
