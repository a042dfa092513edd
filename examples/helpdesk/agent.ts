/** Makes a user an agent. Addresses are not verified, so a list of them would promote whoever signs up with one first. */
import { agents, skein } from './lib/store.ts'

const email = process.argv[2]?.toLowerCase() ?? ''
const users = skein.client.with<{ email: string }>({ prefix: 'auth/user/' })
const user = await users.index(['email']).where({ email }).first()
if (user !== undefined) await agents.put(user.key, { email })
console.log(user === undefined ? `No user has the address “${email}”. Sign up first.` : `${email} is an agent.`)
process.exitCode = user === undefined ? 1 : 0
await skein.stop()
