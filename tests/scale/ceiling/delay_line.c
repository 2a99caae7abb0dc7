// Holds back the packets that a rule of iptables sends to NFQUEUE 0, and releases them in their order.
//
// Each line of the standard input is a new delay in microseconds, which is confirmed by an empty line. The end of the
// input ends the program. The packets stay in the kernel, in segments of up to 64 KiB, so a byte costs nearly nothing.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <err.h>
#include <errno.h>
#include <linux/netfilter.h>
#include <poll.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <time.h>

#include <libnetfilter_queue/libnetfilter_queue.h>

enum { PACKETS_MAX = 1 << 18, SOCKET_BYTES = 256 << 20, BATCH_LEN = 64 };

static const int64_t SECOND = 1000000000;

// Ring of the waiting packets. The counters only grow.
static struct {
    uint32_t id;
    int64_t due;
} packets[PACKETS_MAX];
static uint64_t arrived, released;
static int64_t delay;

static int64_t now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec * SECOND + time.tv_nsec;
}

static int hold(struct nfq_q_handle *queue, struct nfgenmsg *message, struct nfq_data *packet, void *unused) {
    (void)queue, (void)message, (void)unused;
    packets[arrived % PACKETS_MAX].id = ntohl(nfq_get_msg_packet_hdr(packet)->packet_id);
    packets[arrived++ % PACKETS_MAX].due = now() + delay;
    return 0;
}

static void receive(struct nfq_handle *netlink) {
    for (int count = 0; count < BATCH_LEN; count++) {
        char message[4096];
        ssize_t len = recv(nfq_fd(netlink), message, sizeof message, MSG_DONTWAIT);
        if (len < 0 && errno == EAGAIN) {
            return;
        }
        if (len < 0) {
            err(1, "receive a packet");
        }
        nfq_handle_packet(netlink, message, len);
    }
}

static void release_due(struct nfq_q_handle *queue) {
    uint64_t first = released;
    for (int64_t time = now(); released < arrived && packets[released % PACKETS_MAX].due <= time;) {
        released++;
    }
    if (released > first && nfq_set_verdict_batch(queue, packets[(released - 1) % PACKETS_MAX].id, NF_ACCEPT) < 0) {
        err(1, "release packets");
    }
}

int main(void) {
    struct nfq_handle *netlink = nfq_open();
    struct nfq_q_handle *queue = netlink ? nfq_create_queue(netlink, 0, hold, nullptr) : nullptr;
    if (queue == nullptr || nfq_set_mode(queue, NFQNL_COPY_META, 0) < 0 ||
        nfq_set_queue_maxlen(queue, PACKETS_MAX) < 0 ||
        nfq_set_queue_flags(queue, NFQA_CFG_F_GSO, NFQA_CFG_F_GSO) < 0) {
        err(1, "open NFQUEUE");
    }
    nfnl_rcvbufsiz(nfq_nfnlh(netlink), SOCKET_BYTES);
    prctl(PR_SET_TIMERSLACK, 1);
    struct pollfd inputs[] = {{.fd = nfq_fd(netlink), .events = POLLIN}, {.fd = 0, .events = POLLIN}};
    for (;;) {
        int64_t wait = released < arrived ? packets[released % PACKETS_MAX].due - now() : SECOND;
        wait = wait < 0 ? 0 : wait;
        ppoll(inputs, 2, &(struct timespec){wait / SECOND, wait % SECOND}, nullptr);
        if (inputs[0].revents) {
            receive(netlink);
        }
        if (inputs[1].revents) {
            long microseconds;
            if (scanf("%ld", &microseconds) != 1) {
                return 0;
            }
            delay = microseconds * 1000;
            putchar('\n');
            fflush(stdout);
        }
        release_due(queue);
    }
}
