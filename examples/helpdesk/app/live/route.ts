import type { NextRequest } from 'next/server'
import { eventStream } from 'skein'
import { requireUser } from '../../lib/auth.ts'
import { isBadCursor, listsFor } from '../../lib/lists.ts'

/** Server-sent events: one at once, and one whenever the shown page or a count changes. */
export async function GET({ nextUrl: { searchParams }, signal }: NextRequest): Promise<Response> {
  const after = searchParams.get('after') ?? ''
  const lists = listsFor(await requireUser(), searchParams.get('list') ?? 'all', after)
  try {
    const liveQueries = Object.fromEntries(lists.map(({ name, query, options }) => [name, query.follow(options)]))
    return eventStream(liveQueries, { signal, map: () => 'changed' })
  } catch (error) {
    if (isBadCursor(error, after)) return new Response('no such page', { status: 400 })
    throw error
  }
}
