import type { NextRequest } from 'next/server'
import { eventStream } from 'skein'
import { listsFor } from '../../lib/lists.ts'

/** Server-sent events: one at once, and one whenever the shown page or a count changes. */
export function GET({ nextUrl: { searchParams }, signal }: NextRequest): Response {
  const lists = listsFor(searchParams.get('list') ?? 'all', searchParams.get('after') ?? '')
  const liveQueries = Object.fromEntries(lists.map(({ name, query, options }) => [name, query.follow(options)]))
  return eventStream(liveQueries, { signal, map: () => 'changed' })
}
