// Returns each packet with the bit QR, by recvmmsg and sendmmsg: as many packets as the kernel allows one thread.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

enum { BATCH = 64, ROOM = 1500, ANSWER = 64 };

static struct mmsghdr m[BATCH];
static struct iovec v[BATCH];
static struct sockaddr_in from[BATCH];
static char room[BATCH][ROOM];

int main(int argc, char **argv) {
	int s = socket(AF_INET, SOCK_DGRAM, 0), size = 4 << 20;
	struct sockaddr_in a = {.sin_family = AF_INET, .sin_port = htons(atoi(argv[1])), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	setsockopt(s, SOL_SOCKET, SO_RCVBUF, &size, sizeof size);
	if (argc != 2 || bind(s, (struct sockaddr *)&a, sizeof a)) {
		perror("bind");
		return 1;
	}
	for (;;) {
		for (int i = 0; i < BATCH; i++) {
			v[i] = (struct iovec){room[i], ROOM};
			m[i].msg_hdr = (struct msghdr){.msg_name = &from[i], .msg_namelen = sizeof from[i], .msg_iov = &v[i], .msg_iovlen = 1};
		}
		int n = recvmmsg(s, m, BATCH, MSG_WAITFORONE, 0);
		for (int i = 0; i < n; i++) {
			room[i][2] |= 0x80;
			v[i].iov_len = m[i].msg_len + ANSWER; // as long as an answer with four addresses
		}
		for (int done = 0; done < n;) {
			int k = sendmmsg(s, m + done, n - done, 0);
			done += k > 0 ? k : 1;
		}
	}
}
