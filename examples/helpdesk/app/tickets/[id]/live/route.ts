import { eventStream } from 'skein'
import { tickets } from '../../../../lib/store.ts'

export async function GET({ signal }: Request, { params }: { params: Promise<{ id: string }> }): Promise<Response> {
  return eventStream(tickets.follow((await params).id), { signal, map: () => 'changed' })
}
