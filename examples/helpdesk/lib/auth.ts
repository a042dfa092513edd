/** Log-in by better-auth, whose users and sessions are in the same store as the tickets. */
import { betterAuth } from 'better-auth'
import { headers } from 'next/headers'
import { redirect } from 'next/navigation'
import { skeinAdapter } from 'skein/better-auth'
import { agents, skein } from './store.ts'
import type { User } from './tickets.ts'

export const BASE_URL = process.env.BETTER_AUTH_URL ?? 'http://127.0.0.1:3000'

const createAuth = () =>
  betterAuth({
    baseURL: BASE_URL,
    database: skeinAdapter(skein.client),
    emailAndPassword: { enabled: true },
  })

const created: { auth?: ReturnType<typeof createAuth> } = {}

/** Created on first use, because a build has no `BETTER_AUTH_SECRET`. */
export const auth = (): ReturnType<typeof createAuth> => (created.auth ??= createAuth())

export async function currentUser(): Promise<User | undefined> {
  const request = { headers: await headers() }
  const user = (await auth().api.getSession(request))?.user
  return user && { id: user.id, name: user.name, isAgent: (await agents.get(user.id)) !== undefined }
}

/** Every page, route and action checks the user first: a layout protects none of them. */
export const requireUser = async (): Promise<User> => (await currentUser()) ?? redirect('/log-in')
