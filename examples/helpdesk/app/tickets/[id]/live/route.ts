import { eventStream } from 'skein'
import { requireUser } from '../../../../lib/auth.ts'
import { tickets } from '../../../../lib/store.ts'

export async function GET({ signal }: Request, { params }: { params: Promise<{ id: string }> }): Promise<Response> {
  await requireUser()
  return eventStream(tickets.follow((await params).id), { signal, map: () => 'changed' })
}
