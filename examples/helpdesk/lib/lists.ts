/** The lists of tickets. */
import { SkeinError, type TablePageOptions } from 'skein'
import { STATUSES, TAGS } from './store.ts'
import { ticketsOf, type Tickets, type User } from './tickets.ts'

type List = { name: string; query: Tickets; options: TablePageOptions }

/** What the front page reads: a page of the list that it shows, and the count of every list. */
export function listsFor(user: User, shown: string, after: string): List[] {
  const all = ticketsOf(user).orderBy('createdMs', 'desc')
  const listOf = (name: string, query: Tickets): List => ({
    name,
    query,
    options: name === shown ? { limit: 50, after, count: true } : { limit: 0, count: true },
  })
  return [
    listOf('all', all),
    ...STATUSES.map((status) => listOf(status, all.where({ status }))),
    ...TAGS.map((tag) => listOf(`#${tag}`, all.where({ 'tags[]': tag }))),
  ]
}

/** The cursor comes from the URL, so it can be anything. */
export const isBadCursor = (error: unknown, after: string): boolean =>
  after !== '' && error instanceof SkeinError && error.code === 'invalid-request'
