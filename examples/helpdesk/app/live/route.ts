import { connection } from 'next/server'
import { tickets } from '../../lib/store.ts'

/** Server-sent events: one at once, and one for each change. Skein ends the watch at a shutdown. */
export async function GET(): Promise<Response> {
  await connection()
  const watch = tickets.watch()
  await watch.started
  const changes = watch[Symbol.asyncIterator]()
  const event = new TextEncoder().encode('data: changed\n\n')
  const body = new ReadableStream({
    start: (stream) => stream.enqueue(event),
    pull: async (stream) => ((await changes.next()).done ? stream.close() : stream.enqueue(event)),
    cancel: () => watch.close(),
  })
  return new Response(body, { headers: { 'content-type': 'text/event-stream', 'cache-control': 'no-transform' } })
}
