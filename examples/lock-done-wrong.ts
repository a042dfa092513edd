/**
 * Why locks need fencing tokens. A holder may pause (GC, SIGSTOP, a slow disk) while its lease expires and another
 * client takes the lock. So send the fencing token with each write, and let the storage reject stale tokens.
 */
import { Skein } from 'skein'
import { endpoints } from './endpoints.ts'

/** The external resource that the lock protects, such as a file server or a database. */
class Storage {
  content = ''
  private newest = 0
  writeUnfenced(content: string): void {
    this.content = content
  }
  write(content: string, token: number): boolean {
    if (token < this.newest) return false
    this.newest = token
    this.content = content
    return true
  }
}

async function pausedWhileHolding(storage: Storage, write: (content: string, token: number) => void): Promise<void> {
  await using slow = Skein.connect({ endpoints })
  await using quick = Skein.connect({ endpoints })
  const first = await slow.lock('example/file', { ttlSeconds: 5 })
  // The holder pauses here, and does not notice that its lease expires.
  await quick.revokeLease(first.lease)
  const second = await quick.lock('example/file', { ttlSeconds: 5 })
  write('what bob wrote under his lock', second.token)
  // The first holder resumes.
  write('what ann wrote, too late', first.token)
  await second.release()
  console.log(`the file has ${JSON.stringify(storage.content)}`)
}

const wrong = new Storage()
await pausedWhileHolding(wrong, (content) => wrong.writeUnfenced(content))
const right = new Storage()
await pausedWhileHolding(right, (content, token) => void right.write(content, token))
