/** A rate limit shared by all processes. */
import { Skein } from 'skein/client'
import { endpoints } from './endpoints.ts'

const RATE = { limit: 5, windowMs: 60_000 }

await using ann = Skein.connect({ endpoints })
await using bob = Skein.connect({ endpoints })
const inAnn = ann.rateLimiter('example-rate', RATE)
const inBob = bob.rateLimiter('example-rate', RATE)
const caller = `example-${Date.now()}`
const answers = await Promise.all(Array.from({ length: 12 }, (_, i) => (i % 2 === 0 ? inAnn : inBob).take(caller)))
console.log(`${answers.filter((answer) => answer.allowed).length} of ${answers.length} calls were allowed`)
