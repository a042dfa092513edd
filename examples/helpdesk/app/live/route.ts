import type { NextRequest } from 'next/server'
import { eventStream } from 'skein'
import { requireUser } from '../../lib/auth.ts'
import { listsFor } from '../../lib/lists.ts'

/** Server-sent events: one at once, and one whenever the shown page or a count changes. */
export async function GET({ nextUrl: { searchParams }, signal }: NextRequest): Promise<Response> {
  await requireUser()
  const lists = listsFor(searchParams.get('list') ?? 'all', searchParams.get('after') ?? '')
  const liveQueries = Object.fromEntries(lists.map(({ name, query, options }) => [name, query.follow(options)]))
  return eventStream(liveQueries, { signal, map: () => 'changed' })
}
