'use client'
import { useRouter } from 'next/navigation'
import { useEffect, useState, type ReactNode } from 'react'

/** Renders the page again at each event from `source`. After a deploy, the browser reconnects by itself. */
export function Live({ source }: { source: string }): ReactNode {
  const router = useRouter()
  const [isLive, setLive] = useState(false)
  useEffect(() => {
    const events = new EventSource(source)
    events.addEventListener('open', () => setLive(true))
    events.addEventListener('error', () => setLive(false))
    events.addEventListener('message', () => router.refresh())
    return () => events.close()
  }, [router, source])
  return <output>{isLive ? 'live' : 'connecting'}</output>
}
