'use client'
import { useRouter } from 'next/navigation'
import { useEffect, useState, type ReactNode } from 'react'

/** Renders the page again whenever a ticket changes. After a deploy, the browser reconnects by itself. */
export function Live(): ReactNode {
  const router = useRouter()
  const [isLive, setLive] = useState(false)
  useEffect(() => {
    const events = new EventSource('/live')
    events.addEventListener('open', () => setLive(true))
    events.addEventListener('error', () => setLive(false))
    events.addEventListener('message', () => router.refresh())
    return () => events.close()
  }, [router])
  return <output>{isLive ? 'live' : 'connecting'}</output>
}
