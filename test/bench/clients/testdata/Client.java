import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.time.Duration;
import java.util.Scanner;
import java.util.concurrent.locks.LockSupport;

/** A client with an HttpClient for each URL. clients_test.go describes its input and output. */
class Client {
    public static void main(String[] args) {
        new Scanner(System.in).forEachRemaining(url -> new Thread(() -> repeat(url)).start());
    }

    static void repeat(String url) {
        var client = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();
        var timeout = Duration.ofSeconds(Long.parseLong(System.getenv("TIMEOUT")));
        var request = HttpRequest.newBuilder(URI.create(url)).timeout(timeout).build();
        while (true) {
            long next = System.nanoTime() + 1_000_000_000;
            int status;
            try {
                status = client.send(request, HttpResponse.BodyHandlers.discarding()).statusCode();
            } catch (IOException | InterruptedException e) {
                status = 0;
            }
            System.out.println(url + " " + status);
            while (System.nanoTime() < next) {
                LockSupport.parkNanos(next - System.nanoTime());
            }
        }
    }
}
