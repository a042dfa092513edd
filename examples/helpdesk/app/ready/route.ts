import { connection } from 'next/server'
import { skein } from '../../lib/store.ts'

export async function GET(): Promise<Response> {
  await connection()
  const { isReady, reason } = await skein.readiness()
  return new Response(reason ?? 'ok', { status: isReady ? 200 : 503 })
}
