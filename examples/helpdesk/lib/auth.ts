/** Log-in by better-auth, whose users and sessions are in the same store as the tickets. */
import { betterAuth } from 'better-auth'
import { headers } from 'next/headers'
import { redirect } from 'next/navigation'
import { skeinAdapter } from 'skein/better-auth'
import { skein } from './store.ts'

const createAuth = () =>
  betterAuth({
    baseURL: process.env.BETTER_AUTH_URL ?? 'http://127.0.0.1:3000',
    database: skeinAdapter(skein.client),
    emailAndPassword: { enabled: true },
  })

const created: { auth?: ReturnType<typeof createAuth> } = {}

/** Created on first use, because a build has no `BETTER_AUTH_SECRET`. */
export const auth = (): ReturnType<typeof createAuth> => (created.auth ??= createAuth())

/** Every page, route and action calls this first: a layout protects none of them. */
export async function requireUser(): Promise<{ name: string }> {
  const request = { headers: await headers() }
  return (await auth().api.getSession(request))?.user ?? redirect('/log-in')
}
