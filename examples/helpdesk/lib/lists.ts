/** The lists of tickets. The store maintains their indexes, so no write has to think of them. */
import { words, type Entry, type PageOptions, type Query } from 'skein'
import { STATUSES, TAGS, tickets, type Ticket } from './store.ts'

const byAge = tickets.index(['createdMs'])
const byStatus = tickets.index(['status', 'createdMs'])
const byTag = tickets.index(['tags[]', 'createdMs'])
const byText = tickets.index([words(['subject', 'message']), 'createdMs'])

const LISTS: [name: string, query: Query<Ticket>][] = [
  ['all', byAge.where()],
  ...STATUSES.map((status): [string, Query<Ticket>] => [status, byStatus.where({ status })]),
  ...TAGS.map((tag): [string, Query<Ticket>] => [`#${tag}`, byTag.where({ tags: tag })]),
]

/** The most relevant tickets for whatever was typed. */
export const searchTickets = (text: string): Promise<readonly Entry<Ticket>[]> =>
  byText.where().search(text).best({ limit: 20 })

/** What the front page reads: a page of the list that it shows, and the count of every list. */
export function listsFor(shown: string, after: string): { name: string; query: Query<Ticket>; options: PageOptions }[] {
  return LISTS.map(([name, query]) => ({
    name,
    query,
    options: { limit: name === shown ? 50 : 0, reverse: true, after, count: true },
  }))
}
