/**
 * Checks recorded elections. `campaign` returns the term won, and `observe` returns `[TERM LEADER]`. A term is any
 * number that grows with each leader, such as Raft's term or the leader key's revision.
 */
import { checkElections, type Leadership } from '../guarantees/election.ts'
import { checkTaken, type Taken } from '../guarantees/lock.ts'
import { nameOf, printEdn } from './edn.ts'
import { byObject, type CoordinationResult, parseInteger } from './coordination.ts'
import type { CallLines, Recorded } from './operations.ts'
import { HistoryParseError } from './parse-error.ts'

type Election = { readonly led: (CallLines & Leadership)[]; readonly won: (CallLines & Taken)[] }

/** Checks that each term has one leader, and that terms never decrease in real time. Throws `HistoryParseError`. */
export function checkRecordedElections(recorded: Iterable<Recorded>): CoordinationResult {
  const elections = byObject((): Election => ({ led: [], won: [] }))
  for (const { process, f, key, end, response: said, invoked, completed, line, endLine } of recorded) {
    if (f !== 'campaign' && f !== 'observe' && f !== 'resign')
      throw new HistoryParseError(line, `:${f} is not one of :campaign, :observe, :resign`)
    if (end !== 'ok' || f === 'resign') continue
    const { led, won } = elections.of(key === undefined ? '' : printEdn(key))
    const place = { line, endLine }
    if (f === 'campaign') {
      const term = parseInteger(said, 'a term', endLine)
      led.push({ ...place, term, leader: process })
      won.push({ ...place, token: term, invoked, completed })
      continue
    }
    const [term, leader] = 'items' in said ? said.items : []
    const name = nameOf(leader)
    if (term === undefined || name === undefined)
      throw new HistoryParseError(endLine, 'an :observe answers [TERM LEADER]')
    led.push({ ...place, term: parseInteger(term, 'a term', endLine), leader: name })
  }
  const found = [...elections.all.values()].flatMap(({ led, won }) =>
    [
      checkElections(led),
      checkTaken((term, newest) => `leader-order: term ${term} was won after term ${newest}`, won),
    ].flat(),
  )
  const isLed = [...elections.all.values()].some(({ led }) => led.length > 0)
  return { objects: elections.all.size, found, undecided: isLed ? undefined : 'no process ever became leader' }
}
